import { beforeAll, expect, test } from 'vitest'
import { overSeeds } from '../scenarios/testing/over-seeds.ts'
import { describeSeeds, testSeeds } from '../scenarios/testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

/**
 * Flush only on a timer, and never compact the log. A restarted node then has its whole log, but should replay only the
 * entries after its last flush.
 */
const storage = { flushBytesMax: 1 << 20, flushIntervalMs: 500, logKeepBytes: 1 << 20 }
const ROUNDS = 20
const WRITES_PER_ROUND = 10

test('a restarted node resumes from the position of its table, although its log holds everything', () => {
  overSeeds(seeds, { nodes: 3, storage }, (cluster) => {
    for (let round = 0; round < ROUNDS; round++) {
      for (let i = 0; i < WRITES_PER_ROUND; i++) cluster.propose(cluster.leader())
      cluster.agree()
      cluster.run(200)
    }
    const node = cluster.others(cluster.leader())[0]!
    const { appliedIndex, table } = cluster.group(node)
    const durable = table.durablePosition.index
    // The on-disk table must lag by fewer than 80 entries. That is generous: the test makes about 40 writes in two
    // flush intervals.
    expect(durable).toBeGreaterThan(appliedIndex - 80)
    expect(cluster.raft(node).base.index, 'the log was not cut').toBe(0)
    cluster.restart(node)
    cluster.until('it is back', () => cluster.isUp(node))
    expect(cluster.group(node).appliedIndex).toBeGreaterThanOrEqual(durable)
    cluster.agree()
  })
})
