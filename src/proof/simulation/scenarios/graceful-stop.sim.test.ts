import { expect, test } from 'vitest'
import { DrivenCluster } from './testing/driven-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
const call = { timeoutMs: 30_000 }

async function stop(cluster: DrivenCluster, id: number): Promise<void> {
  let isClosed = false
  cluster.node(id).close(() => (isClosed = true))
  await cluster.until(() => isClosed, 1)
  cluster.kill(id)
}

test.for(
  seeds.flatMap(
    (seed) =>
      [
        [3, seed],
        [5, seed],
      ] as const,
  ),
)('a rolling restart of %i nodes fails no counter update (seed %i)', ([nodeCount, seed]) => {
  const cluster = new DrivenCluster(seed, { nodeCount })
  return cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('likes', { type: 'counter' })
    const likes = dure.keyspace<number>('likes')
    const counts = Array.from({ length: 8 }, () => 0)
    for (let id = 1; id <= nodeCount; id++) {
      let isRunning = true
      const load = counts.map(async (_, i) => {
        for (; isRunning; counts[i]!++) await likes.update(`${i}`, (count) => count.add(1), call)
      })
      await Promise.all([
        ...load,
        cluster
          .sleep(20)
          .then(() => stop(cluster, id))
          .then(() => (isRunning = false)),
      ])
      cluster.start(id)
      await cluster.sleep(3_000)
    }
    for (const [i, count] of counts.entries()) expect((await likes.get(`${i}`)).value).toBe(count)
  })
})

test('a node stops within its bound although a client keeps sending writes to it', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 3 })
  return cluster.play(async () => {
    const keys = cluster.open(1).keyspace('keys')
    await keys.put('a', 1)
    const outcomes: Promise<unknown>[] = []
    const beganMs = cluster.world.nowMs
    const stopped = stop(cluster, 1).then(() => cluster.world.nowMs - beganMs)
    for (let i = 0; i < 100; i++, await cluster.sleep(30))
      outcomes.push(keys.put('a', 2, { timeoutMs: 50 }).catch((error: unknown) => error))
    expect(await stopped).toBeLessThan(2_200)
    expect(await outcomes[0]).toMatchObject({ code: 'closed', outcome: 'failed', retryable: true })
  })
})
