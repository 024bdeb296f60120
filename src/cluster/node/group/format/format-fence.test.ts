import { expect, test } from 'vitest'
import { logIndex, nodeId } from '../../../../foundation/ids.ts'
import type { StoredFormat } from '../../../../ports/key-value/store-format.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import { FormatFence } from './format-fence.ts'

const begin = encodeCommand({ kind: 'set-format', logTimeMs: 0, format: 9, isMigrating: true })

function nodeWith(role: 'leader' | 'follower', storeFormat: StoredFormat, unapplied: Uint8Array[] = []) {
  const entriesAfter = () => unapplied.map((data) => ({ kind: 'command', data }))
  const parts = {
    raft: { role, leader: nodeId(2), lastIndex: logIndex(10 + unapplied.length), entriesAfter },
    table: { position: { index: logIndex(10) } },
    stateMachine: { storeFormat },
    addressOf: (node: number) => `node/${node}`,
  }
  return {
    ...parts,
    fence: new FormatFence(parts as unknown as ConstructorParameters<typeof FormatFence>[0]),
  }
}

test.for([
  [8, false, 8, undefined, ''],
  [9, false, 9, undefined, ''],
  [
    8,
    false,
    9,
    'data-directory',
    'has format 8, but this release of Dure uses format 9: stop the applications',
  ],
  [9, true, 9, 'data-directory', 'has not finished'],
  [9, true, 8, 'unsupported', 'has format 9, but this release of Dure uses format 8: upgrade Dure'],
  [
    9,
    false,
    10,
    'data-directory',
    'has format 9, but this release of Dure uses format 10: upgrade the nodes',
  ],
  [10, true, 9, 'data-directory', 'has format 10, but this release of Dure uses format 9: upgrade Dure'],
] as const)('a leader of format %i (migrating: %s) answers a client of format %i with %s', (row) => {
  const [format, isMigrating, client, code, message] = row
  expect(nodeWith('leader', { format, isMigrating }).fence.refusal(client)).toEqual(
    code && expect.objectContaining({ code, retryable: false, message: expect.stringContaining(message) }),
  )
})

test('a follower that may lag refers a newer client to the leader, and refuses an older one itself', () => {
  const { fence } = nodeWith('follower', { format: 9, isMigrating: true })
  expect(fence.refusal(9)).toMatchObject({ retryable: true, leaderAddress: 'node/2' })
  expect(fence.refusal(8)).toMatchObject({ retryable: false })
})

test('a leader accepts no write between queueing a new format and applying it', () => {
  const { fence, raft, table, stateMachine } = nodeWith('leader', { format: 8, isMigrating: false })
  fence.queued(begin)
  expect(fence.refusal(8)).toMatchObject({ code: 'unavailable', retryable: true })
  raft.lastIndex = logIndex(11)
  fence.proposed()
  expect(fence.refusal(8)).toMatchObject({ code: 'unavailable', retryable: true })
  table.position.index = logIndex(11)
  stateMachine.storeFormat = { format: 9, isMigrating: true }
  expect(fence.refusal(8)).toMatchObject({ code: 'unsupported', retryable: false })
})

test('a new leader accepts no write while its log has a format that it has not applied', () => {
  const { fence } = nodeWith('leader', { format: 8, isMigrating: false }, [begin])
  fence.start()
  expect(fence.refusal(8)).toMatchObject({ code: 'unavailable', retryable: true })
})
