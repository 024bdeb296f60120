import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { leaseId } from '../../../../foundation/ids.ts'
import type { Tag } from '../../../../ports/key-value/link-tags.ts'
import type { CommandOperation } from '../../../wire/command/command.ts'
import { LINK_STAMPS_VERSION } from '../../../wire/protocol-version.ts'
import { advance, claim, commit, end, grant, Machine, put, remove, source } from '../testing/machine.ts'

const link = (other: string, fields = {}) =>
  put(`+link\0cat\0${other}`, JSON.stringify({ own: 'eu', conflicts: 'newest', ...fields }))

/** A cluster that replicates `cat`, and whose leader's wall clock is 5,000 ms ahead of log time. */
function linked(links: readonly CommandOperation[] = [link('us')], version = LINK_STAMPS_VERSION) {
  const machine = new Machine()
  const write = (logTimeMs: number, ...operations: CommandOperation[]) =>
    machine.apply(commit({ logTimeMs, operations }))
  machine.apply({ kind: 'raise-protocol', logTimeMs: 0, version })
  write(0, put('cat\0old', '1'), { ...put('cat\0old offer', '1'), ttlMs: 500 }, ...links)
  if (version >= LINK_STAMPS_VERSION) machine.apply({ kind: 'set-wall-clock', logTimeMs: 0, wallMs: 5_000 })
  const tag = (key: string) =>
    (JSON.parse(machine.read(`+tag\0cat\0${key}`) ?? 'null') ?? undefined) as Tag | undefined
  return { machine, write, tag }
}

test('a commit stamps its puts and deletes in a linked keyspace, and the feed reports the tags', () => {
  const { machine, write, tag } = linked()
  const before = machine.index
  write(10, put('cat\0lamp', '1'), remove('cat\0old'), put('cats\0other', '1'))
  write(20, remove('cat\0unknown'))
  expect(['lamp', 'old', 'unknown'].map(tag)).toEqual([
    { stampMs: 5_010, from: 'eu' },
    { stampMs: 5_010, from: 'eu', isDeleted: true },
    { stampMs: 5_020, from: 'eu', isDeleted: true },
  ])
  expect(
    machine.changes(before).map((line) => line.replaceAll('\0', '/').replaceAll(' = {"stampM', '')),
  ).toEqual([
    '4: 1 put +tag/cat/lamp, 2 put +tag/cat/old, 3 put cat/lamp = 1, 4 delete cat/old, 5 put cats/other = 1',
    '5: 1 put +tag/cat/unknown',
  ])
})

test('nothing is stamped while a member of an earlier release could apply the same entry', () => {
  const { machine, write, tag } = linked(undefined, LINK_STAMPS_VERSION - 1)
  write(10, put('cat\0lamp', '1'))
  expect(tag('lamp')).toBeUndefined()
  expect(machine.apply(claim({ selections: [{ sources: [source('cat\0', 'dog\0')], limit: 1 }] })).kind).toBe(
    'claimed',
  )
})

test('a claim of linked keys is left to the client, whose commit is stamped', () => {
  const { machine } = linked()
  expect(machine.apply(claim({ selections: [{ sources: [source('cat\0', 'dog\0')], limit: 1 }] })).kind).toBe(
    'elsewhere',
  )
})

test('a replicated write keeps its tag, and the next local write is newer although the clock is behind', () => {
  const { write, tag } = linked()
  const remote = { rank: 3, stampMs: 9_000, from: 'us' }
  write(10, put('+tag\0cat\0lamp', JSON.stringify(remote)), put('cat\0lamp', '1'))
  expect(tag('lamp')).toEqual(remote)
  write(20, put('cat\0lamp', '2'))
  expect(tag('lamp')).toEqual({ rank: 3, stampMs: 9_001, from: 'eu' })
})

test('a restored cluster that one of its paused links prefers continues above the ranks of the original', () => {
  const { write, tag } = linked([
    link('ap'),
    link('us', { conflicts: 'prefer:eu', paused: {}, restoredVersion: 70 }),
  ])
  write(10, put('cat\0lamp', '1'))
  expect(tag('lamp')?.rank).toBe(71)
})

test('the end of a lease is a deletion, and the end of a TTL is ordered directly after its value', () => {
  const { machine, write, tag } = linked()
  const leases = [1_000, 60_000].map((ttlMs) => machine.apply(grant(ttlMs)) && leaseId(machine.index))
  write(
    10,
    { ...put('cat\0offer', '1'), ttlMs: 1_000 },
    ...leases.map((lease, i) => ({ ...put(`cat\0lease ${i}`, '1'), lease })),
  )
  expect(tag('offer')).toEqual({ stampMs: 5_010, from: 'eu', expiresAtMs: 6_010 })
  const before = machine.index
  machine.apply(advance(2_000))
  machine.apply(end(leases[1]!, 3_000))
  expect(['offer', 'lease 0', 'lease 1', 'old offer'].map(tag)).toEqual([
    { stampMs: 5_010.5, from: 'eu', expiresAtMs: 6_010, isDeleted: true },
    { stampMs: 7_000, from: 'eu', isDeleted: true },
    { stampMs: 8_000, from: 'eu', isDeleted: true },
    undefined,
  ])
  expect(
    machine
      .changes(before)
      .join()
      .match(/(?<=put \+tag\0cat\0)[^=]+/g),
  ).toEqual(['lease 0 ', 'offer ', 'lease 1 '])
})

test('a restarted replica has the same rows and feed as one that kept running', () => {
  const [running, restarted] = [linked(), linked()]
  for (const { machine, write } of [running, restarted]) {
    write(10, put('cat\0lamp', '1'), { ...put('+link\0dog\0us', '{"own":"eu"}'), ttlMs: 100 })
    machine.apply(advance(200))
    machine.flush()
    if (machine === restarted.machine) machine.crash()
    write(300, put('cat\0sofa', '1'), put('dog\0rex', '1'))
  }
  expect(restarted.tag('sofa')?.stampMs).toBe(5_300)
  expect(restarted.machine.rows()).toEqual(running.machine.rows())
  expect(restarted.machine.changes()).toEqual(running.machine.changes())
})

test('stamping ends with the last link, and survives malformed links and tags', () => {
  const { machine, write, tag } = linked([
    link('us'),
    put('+link\0cat\0ap', '{'),
    put('+tag\0cat\0lamp', 'null'),
  ])
  write(10, put('cat\0lamp', '1'))
  write(20, remove('+link\0cat\0us'))
  write(30, put('cat\0lamp', '2'))
  expect([tag('lamp')?.stampMs, machine.machine.hasLinks]).toEqual([5_010, false])
})

test('a key that is too long for a tag is written, and recorded for the link to report', () => {
  const { machine, write } = linked()
  const key = 'k'.repeat(1_020)
  expect(write(10, put(`cat\0${key}`, '1')).kind).toBe('committed')
  const { value } = machine.machine.get(Uint8Array.of(...utf8('+tag\0cat\0'), 0xff))
  expect(atob(JSON.parse(Buffer.from(value!).toString()).longKey)).toBe(key)
})
