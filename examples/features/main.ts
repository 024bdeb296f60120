/** Five nodes, a batch load, predictions and a network partition: `node bin/run.js examples/features/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { FeatureStore } from './features.ts'

const USERS = 10_000
const ASKED = 100

await using cluster = await testCluster({ nodes: 5 })
const store = await FeatureStore.open(await cluster.open())
const beganMs = performance.now()
const batch = Array.from(
  { length: USERS },
  (_, i) => [`user-${i}`, { clicks: i, score: i / USERS, atMs: Date.now() }] as const,
)
console.log(`loaded ${await store.load(batch)} users in ${Math.round(performance.now() - beganMs)} ms`)

async function predict(from: FeatureStore, where: string): Promise<void> {
  const users = Array.from({ length: ASKED }, () => `user-${Math.floor(Math.random() * USERS)}`)
  const tookMs: number[] = []
  let ageMs = 0
  for (let i = 0; i < 20; i++) {
    const askedMs = performance.now()
    ageMs = (await from.get(users, Date.now())).ageMs
    tookMs.push(performance.now() - askedMs)
  }
  const medianMs = tookMs.sort((left, right) => left - right)[10]!
  console.log(
    `${where}: ${ASKED} users in ${medianMs.toFixed(1)} ms, features up to ${(ageMs / 1_000).toFixed(1)} s old`,
  )
}

await predict(store, 'all nodes')
const few = await FeatureStore.open(await cluster.open({ node: 1 }))
await cluster.partition([
  [1, 2, 3],
  [4, 5],
])
await few.load([['user-0', { clicks: 0, score: 1, atMs: Date.now() }]])
await predict(few, 'three nodes, cut off from two')
await cluster.heal()
