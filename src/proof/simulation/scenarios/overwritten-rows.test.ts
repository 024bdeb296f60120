import { beforeAll, expect, test } from 'vitest'
import { overSeeds } from './testing/over-seeds.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

const WRITES = 300
const WRITE_BYTES = 200
/**
 * One row never fills the table's memory and the flush interval is long, so only the log size triggers a
 * flush.
 */
const storage = {
  flushBytesMax: 1 << 20,
  flushIntervalMs: 600_000,
  flushLogBytesMax: 20 * WRITE_BYTES,
  logKeepBytes: 0,
}

test('overwriting one row repeatedly does not make the log grow without bound', () => {
  overSeeds(seeds, { nodes: 3, storage }, (cluster) => {
    const leader = cluster.leader()
    let longest = 0
    for (let i = 0; i < WRITES; i++) {
      cluster.propose(leader, { key: 'the one', bytes: WRITE_BYTES })
      cluster.run(20)
      for (const id of cluster.ids) {
        const { base, lastIndex } = cluster.raft(id)
        longest = Math.max(longest, lastIndex - base.index)
      }
    }
    cluster.agree()
    // The bound is generous, because the log keeps growing while a flush is in progress.
    expect(longest).toBeLessThan(WRITES / 2)
  })
})
