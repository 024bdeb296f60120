import { expect, test } from 'vitest'
import type { ServerReport } from './server-report.ts'
import { ServerTable } from './server-table.ts'

const says = (isPrimary: boolean, epoch: number, at: number, system = 'shop'): ServerReport => ({
  system,
  isPrimary,
  position: { epoch, at: BigInt(at) },
})

/** A primary and two replicas, all healthy at 0 ms. */
function healthy(): ServerTable {
  const table = new ServerTable(3, 10_000)
  table.recordReport(0, says(true, 1, 100), 0)
  table.recordReport(1, says(false, 1, 100), 0)
  table.recordReport(2, says(false, 1, 90), 0)
  return table
}

test('a replica that was never seen at a known place of the primary is too far behind', () => {
  const table = healthy()
  expect([table.primary, table.exclusionReason(1, 0), table.exclusionReason(2, 0)]).toEqual([
    0,
    undefined,
    'behind',
  ])
  table.recordReport(2, says(false, 1, 100), 500)
  expect([table.exclusionReason(2, 500), table.lagMs(2, 500)]).toEqual([undefined, 500])
})

test('a replica that is cut off serves until it is too far behind, and indefinitely if there are no writes', () => {
  const table = healthy()
  for (let nowMs = 1_000; nowMs <= 20_000; nowMs += 1_000) {
    table.recordReport(0, says(true, 1, 100), nowMs)
    table.recordReport(1, says(false, 1, 100), nowMs)
  }
  expect(table.lagMs(1, 20_000)).toBe(0)
  for (let nowMs = 21_000; nowMs <= 40_000; nowMs += 1_000) {
    table.recordReport(0, says(true, 1, nowMs), nowMs)
    table.recordReport(1, says(false, 1, 100), nowMs)
    expect(table.exclusionReason(1, nowMs)).toBe(nowMs <= 30_000 ? undefined : 'behind')
  }
})

test('after a failover those answer who followed the new primary, and the old one does not lead again', () => {
  const table = healthy()
  table.markUnreachable(0)
  expect([table.primary, table.exclusionReason(1, 60_000)]).toEqual([0, undefined])
  table.recordReport(1, says(true, 2, 110), 60_000)
  table.recordReport(2, says(false, 1, 500), 60_000)
  table.recordReport(0, says(true, 1, 900), 60_000)
  expect([table.primary, table.exclusionReason(2, 60_000), table.exclusionReason(0, 60_000)]).toEqual([
    1,
    'another-epoch',
    'another-epoch',
  ])
  table.recordReport(2, says(false, 2, 110), 60_000)
  expect(table.exclusionReason(2, 60_000)).toBe(undefined)
})

test('a primary that has become a replica leads no more, also while there is no other one', () => {
  const table = healthy()
  table.recordReport(0, says(false, 1, 100), 1_000)
  expect(table.primary).toBe(undefined)
})

test('a replica of another database answers nothing', () => {
  const table = healthy()
  table.recordReport(1, says(false, 1, 100, 'bank'), 1_000)
  expect(table.exclusionReason(1, 1_000)).toBe('another-database')
})

const writable = (
  epoch: number,
  at: number,
  replication: ServerReport['replication'] = 'unknown',
): ServerReport => ({
  ...says(true, epoch, at),
  isUnordered: true,
  replication,
})
const readOnly = (replication: ServerReport['replication']): ServerReport => ({
  ...writable(0, 100, replication),
  isPrimary: false,
})

test('the configured primary wins a tie at startup, even if it responds last', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(1, writable(7, 100, 'ended'), 0)
  table.recordReport(0, writable(3, 100), 0)
  expect(table.primary).toBe(0)
})

test.for([
  ['a server that replicates', writable(7, 100, 'running'), undefined],
  ['a server whose state is hidden', writable(7, 100), undefined],
  ['a server without a source', writable(7, 100, 'ended'), 1],
  ['a logical replica', { ...says(true, 2, 100), subscriptions: 'orders' }, undefined],
  ['a server on its first timeline', says(true, 1, 100), undefined],
  ['a promoted standby', says(true, 2, 100), 1],
] as const)('a process that starts during an outage judges %s', ([, report, primary]) => {
  const table = new ServerTable(2, 10_000)
  table.markUnreachable(0)
  table.recordReport(1, report, 0)
  expect(table.primary).toBe(primary)
  if (primary === undefined) expect(table.exclusionReason(1, 0)).toBe('another-epoch')
})

test('a standby that is listed first serves reads at once, even if it responds after the primary', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(1, says(true, 1, 100), 0)
  table.recordReport(0, says(false, 1, 100), 0)
  expect([table.primary, table.exclusionReason(0, 0)]).toEqual([1, undefined])
})

test('any host of the primary URL may be the primary without a promotion', () => {
  const table = new ServerTable(2, 10_000, 2)
  table.markUnreachable(0)
  table.recordReport(1, says(true, 1, 100), 0)
  expect(table.primary).toBe(1)
})

test('a promoted standby leads with the subscriptions that it has inherited', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(0, { ...says(true, 1, 100), subscriptions: 'prices' }, 0)
  table.recordReport(1, { ...says(true, 2, 100), subscriptions: 'prices' }, 0)
  expect(table.primary).toBe(1)
})

test.for([true, false])(
  'read_only turned off is a promotion, unless the server restarted: %s',
  (hasRestarted) => {
    const table = new ServerTable(2, 10_000)
    table.markUnreachable(0)
    table.recordReport(1, readOnly('running'), 0)
    if (hasRestarted) table.markUnreachable(1)
    table.recordReport(1, writable(7, 100), 0)
    expect(table.primary).toBe(hasRestarted ? undefined : 1)
  },
)

test('a former primary that replicates does not lead, even if it is writable and listed first', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(0, writable(3, 100, 'running'), 0)
  expect(table.primary).toBe(undefined)
  table.recordReport(1, writable(7, 100), 0)
  expect(table.primary).toBe(1)
})

test('a writable server that was seen replicating takes over only after a write of its own', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(0, writable(3, 100), 0)
  table.recordReport(1, writable(7, 100), 0)
  table.recordReport(1, writable(8, 101), 1_000)
  table.markUnreachable(0)
  table.recordReport(1, writable(8, 101), 2_000)
  expect(table.primary).toBe(0)
  table.recordReport(1, writable(8, 102), 3_000)
  expect(table.primary).toBe(1)
})

test('every sequence of three failovers is followed, whatever the polls see of them', () => {
  for (let sequence = 0; sequence < 8 ** 3; sequence++) {
    const table = new ServerTable(2, 10_000)
    let at = 100
    table.recordReport(0, writable(9, at), 0)
    for (let step = 0; step < 3; step++) {
      const [hasWritten, isSeenReadOnly, isFailureSeenFirst] = [1, 2, 4].map(
        (bit) => (sequence >> (3 * step)) & bit,
      )
      const [from, to] = [step % 2, (step + 1) % 2]
      if (hasWritten) at++
      if (isSeenReadOnly) table.recordReport(to, { ...writable(0, at), isPrimary: false }, 0)
      if (isFailureSeenFirst) table.markUnreachable(from)
      table.recordReport(to, writable(8 - step, at, 'ended'), 0)
      table.markUnreachable(from)
      expect(table.primary, `sequence ${sequence}, step ${step}`).toBe(to)
    }
  }
})

test('a writable replica does not take over by being the first to respond after a partition', () => {
  const table = new ServerTable(2, 10_000)
  table.recordReport(0, writable(3, 100), 0)
  table.recordReport(1, writable(7, 100), 0)
  table.recordReport(1, writable(8, 101), 1_000)
  for (const index of [0, 1]) table.markUnreachable(index)
  table.recordReport(1, writable(9, 102), 2_000)
  expect(table.primary).toBe(0)
})
