import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import type { ArchiveLimits } from './catch-up-protocol.ts'
import type { Message } from './message.ts'
import { Cluster } from './testing/cluster.ts'

const isToThird = (message: Message) => message.to === 3

/** Node 1 leads, and has compacted twenty entries that node 3 has missed. */
function withLaggard(archiveLimits: ArchiveLimits) {
  const seen = { snapshots: 0 }
  const cluster = new Cluster({
    archiveLimits,
    observe: (_, __, effects) => {
      seen.snapshots += effects.filter(
        (effect) => effect.type === 'read-snapshot' && effect.index === undefined,
      ).length
    },
  })
  const write = (loses: (message: Message) => boolean) => {
    for (let i = 0; i < 20; i++) cluster.propose(1, utf8(`value ${i}`))
    cluster.settle(loses)
    cluster.compact(1)
  }
  cluster.elect(1)
  write(isToThird)
  const expectCaughtUp = () => {
    cluster.run(500)
    expect(cluster.node(3).table).toEqual(cluster.node(1).table)
    expect(cluster.node(1).archive.size).toBe(0)
  }
  return { cluster, seen, write, expectCaughtUp }
}

test('a follower gets compacted entries from the log files, which are then released', () => {
  const { cluster, seen, expectCaughtUp } = withLaggard({ snapshotBytes: 10_000, silentMsMax: 5_000 })
  expect(cluster.node(1).raft.logBytes).toBe(0)
  expect(cluster.node(1).archive.size).toBeGreaterThanOrEqual(20)
  expectCaughtUp()
  expect(seen.snapshots).toBe(0)
})

test('a follower gets a snapshot if that is smaller than its backlog', () => {
  const { cluster, seen, expectCaughtUp } = withLaggard({ snapshotBytes: 100, silentMsMax: 5_000 })
  expect(cluster.node(1).archive.size).toBe(0)
  expectCaughtUp()
  expect(seen.snapshots).toBe(1)
})

test('the log files are not kept for a follower that stays silent', () => {
  const { cluster, seen, expectCaughtUp } = withLaggard({ snapshotBytes: 10_000, silentMsMax: 5_000 })
  cluster.run(5_500, isToThird)
  expect(cluster.node(1).archive.size).toBe(0)
  expectCaughtUp()
  expect(seen.snapshots).toBe(1)
})

test('a follower gets a snapshot if the host has given up the entries that it needs', () => {
  const { cluster, seen, expectCaughtUp } = withLaggard({ snapshotBytes: 10_000, silentMsMax: 5_000 })
  cluster.node(1).archive.giveUp(5)
  expectCaughtUp()
  expect(seen.snapshots).toBe(1)
})

test('entries that are written during and after a snapshot leave the memory, and need no second snapshot', () => {
  const { cluster, seen, write, expectCaughtUp } = withLaggard({ snapshotBytes: 0, silentMsMax: 5_000 })
  const isChunk = (message: Message) => message.type === 'snapshot-chunk'
  const isAppend = (message: Message) => isToThird(message) && message.type === 'append-request'
  cluster.run(200, isChunk)
  write(isChunk)
  expect(cluster.node(1).raft.logBytes).toBe(0)
  cluster.run(200, isAppend)
  expect(cluster.node(3).table.index).toBeGreaterThan(20)
  write(isAppend)
  expect(cluster.node(1).raft.logBytes).toBe(0)
  expectCaughtUp()
  expect(seen.snapshots).toBe(1)
})

test('a leader that steps down releases the log files', () => {
  const { cluster } = withLaggard({ snapshotBytes: 10_000, silentMsMax: 5_000 })
  cluster.run(1_000, ({ from }) => from === 1)
  expect(cluster.node(1).raft.role).not.toBe('leader')
  expect(cluster.node(1).archive.size).toBe(0)
})
