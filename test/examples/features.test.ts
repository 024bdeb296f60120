import { expect, test } from 'vitest'
import { FeatureStore, type Features } from '../../examples/features/features.ts'
import { testCluster } from '../../src/entries/testing.ts'

test('features are there on the side of a cut that has two of five nodes, and say how old they are', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1, onTestFailed })
  const store = await FeatureStore.open(await cluster.open())
  const few = await FeatureStore.open(await cluster.open({ node: 1 }))
  const batch = (atMs: number): (readonly [string, Features])[] =>
    ['ann', 'ben', 'cho'].map((user, i) => [user, { clicks: i, score: 0.5, atMs }])
  expect(await store.load(batch(1_000))).toBe(3)
  await cluster.partition([
    [1, 2],
    [3, 4, 5],
  ])
  expect(await few.load(batch(2_000))).toBe(3)
  const { features, ageMs } = await few.get(['ann', 'ben', 'cho'], 2_500)
  expect([...features.keys()]).toEqual(['ann', 'ben', 'cho'])
  expect(ageMs).toBe(500)
})
