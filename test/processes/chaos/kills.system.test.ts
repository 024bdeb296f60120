import { describe, expect, test } from 'vitest'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { RecordedLoad } from '../../support/clusters/recorded-load.ts'

/** For a longer run, set `DURE_KILL_ROUNDS=10`. */
const ROUNDS = Number(process.env.DURE_KILL_ROUNDS ?? 2)
/** Enough that every key is written several times in each round. */
const WRITES = 100

/**
 * Each round kills a different node while the others continue, and then kills all remaining nodes at once. On a plain
 * disk, the operating system's cache survives a kill. On the other disk, only synced data survives.
 */
describe.concurrent.for([
  ['the plain disk', []],
  ['a disk that loses unsynced writes', ['--fault-disk', 'unsynced']],
] as const)('kill -9 under load on %s', ([, args]) => {
  test(`of one node and then of all nodes, ${ROUNDS} times, loses no acknowledged write`, {
    timeout: 180_000,
  }, async () => {
    await using cluster = await ProcessCluster.start({ args })
    await using store = await cluster.connect()
    const load = new RecordedLoad(store)
    for (let round = 0; round < ROUNDS; round++) {
      await load.progress(WRITES)
      const first = round % 2 === 0 ? await cluster.leader() : 1 + (round % cluster.nodes.length)
      await cluster.kill(first)
      await load.progress(WRITES)
      const others = cluster.nodes.filter((node) => node !== first)
      await Promise.all(others.map((node) => cluster.kill(node)))
      await Promise.all(cluster.nodes.map((node) => cluster.start(node)))
    }
    await load.progress(WRITES)
    await load.stop()
    expect(await load.verdict()).toBeUndefined()
    await cluster.agreed()
  })
})
