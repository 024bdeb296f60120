import { expect, test } from 'vitest'
import { DrivenCluster } from './testing/driven-cluster.ts'

const KB = 1 << 10

test('the logs and change feeds of primary keyspaces share one budget', () => {
  const storage = {
    segmentBytes: 256 * KB,
    logKeepBytes: 32 * KB,
    flushBytesMax: 64 * KB,
    flushLogBytesMax: 128 * KB,
    feedsBytesMax: 128 * KB,
  }
  const cluster = new DrivenCluster(1, { nodeCount: 1, storage })
  return cluster.play(async () => {
    const dure = cluster.open()
    const names = Array.from({ length: 20 }, (_, i) => `tenant-${i}`)
    for (const name of names) await dure.createKeyspace(name, { copy: 'primary' })
    for (let round = 0; round < 40; round++)
      await Promise.all(names.map((name) => dure.keyspace(name).put('report', 'x'.repeat(4 * KB))))
    const groups = cluster.node(1).primaries.groups.all
    expect(groups).toHaveLength(20)
    expect(groups.reduce((sum, { stateMachine }) => sum + stateMachine.feed.heldBytes, 0)).toBeLessThan(
      160 * KB,
    )
    expect(groups.reduce((sum, { raft }) => sum + raft.logBytes, 0)).toBeLessThan(640 * KB)
  })
})
