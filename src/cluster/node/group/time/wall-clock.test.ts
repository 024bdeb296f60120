import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import { LINK_STAMPS_VERSION } from '../../../wire/protocol-version.ts'
import { WallClock } from './wall-clock.ts'

/** A new leader whose log ends with the given entries, which it has not applied yet. */
function leader(unapplied: readonly string[], state: { hasLinks: boolean; protocolVersion: number }) {
  const world = { wallMs: 9_000, isRefusing: false }
  const position = { index: 10 }
  const raft = {
    role: 'leader',
    lastIndex: position.index + unapplied.length,
    entriesAfter: () => unapplied.map((data) => ({ data: utf8(data) })),
  }
  const runtime = { clock: { wallMs: () => world.wallMs } }
  const clock = new WallClock({ id: 0, runtime, raft, table: { position }, stateMachine: state } as never)
  clock.start()
  const announces = (logTimeMs: number) => {
    const commands: unknown[] = []
    clock.announce(logTimeMs, (command) => {
      commands.push(decodeCommand(command))
      if (!world.isRefusing) raft.lastIndex++
    })
    return commands
  }
  return { world, position, raft, clock, announces }
}

const upgraded = { hasLinks: true, protocolVersion: LINK_STAMPS_VERSION }

test('a leader announces its clock once, and again after a refusal, a jump or an election', () => {
  const { world, clock, announces } = leader([], upgraded)
  world.isRefusing = true
  expect(announces(100)).toEqual([{ kind: 'set-wall-clock', logTimeMs: 100, wallMs: 9_000 }])
  world.isRefusing = false
  expect(announces(100)).toHaveLength(1)
  world.wallMs += 1_003
  expect(announces(1_100)).toEqual([])
  world.wallMs -= 500
  expect(announces(1_100)).toHaveLength(1)
  clock.start()
  expect(announces(1_100)).toHaveLength(1)
})

test('a new leader holds writes until it has applied its log, but only if that may have a link', () => {
  const unlinked = { ...upgraded, hasLinks: false }
  expect(leader(['put cat\0lamp'], unlinked).clock.holdsWrites).toBe(false)
  for (const { clock, position } of [leader(['put +link\0cat\0us'], unlinked), leader([''], upgraded)]) {
    expect(clock.holdsWrites).toBe(true)
    position.index++
    expect(clock.holdsWrites).toBe(false)
  }
})

test('before the upgrade nothing is announced, and writes wait behind the entry that may end it', () => {
  const { clock, raft, announces } = leader([], { ...upgraded, protocolVersion: LINK_STAMPS_VERSION - 1 })
  expect(announces(100)).toEqual([])
  raft.lastIndex++
  clock.proposedHousekeeping()
  expect(clock.holdsWrites).toBe(true)
})
