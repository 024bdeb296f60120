import { describe, expect, test } from 'vitest'
import { readEarlyMetric } from '../../examples/ml/lessons/early-metric.ts'
import { measureQuorums, ROUNDS } from '../../examples/ml/lessons/feature-latency.ts'
import { loseNode } from '../../examples/ml/lessons/lost-node.ts'
import { FEATURE_QUORUMS } from '../../examples/ml/predictor.ts'
import { testCluster } from '../../src/entries/testing.ts'

describe.for([1, 2])('with the seed %i', (seed) => {
  const options = { nodes: 3, simulated: true, seed }

  test('a semi-synchronous checkpoint waits for a replica, and outlives its node', async ({
    onTestFailed,
  }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    expect(await loseNode(cluster, 2)).toMatchObject({ isAcknowledgedInStall: false, survivingEpoch: 3 })
  })

  test('an asynchronous checkpoint is acknowledged, and lost with its node', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    expect(await loseNode(cluster, 1)).toMatchObject({ isAcknowledgedInStall: true, survivingEpoch: 2 })
  })

  test('eventual reads show a metric without its experiment', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    expect(await readEarlyMetric(cluster, 'eventual')).toMatchObject({
      seesMetric: true,
      seesExperiment: false,
    })
  })

  test('causal reads show the experiment with its metric', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    expect(await readEarlyMetric(cluster, 'causal')).toMatchObject({ seesMetric: true, seesExperiment: true })
  })
})

test('the feature store waits for no other node, so its reads can be stale', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  expect(await measureQuorums(cluster, FEATURE_QUORUMS)).toMatchObject({ copies: 3, write: 1, read: 1 })
  await cluster.sleep(1_000)
  await cluster.partition([[1], [2], [3]])
  // The last round writes the value that node 2 already has.
  expect((await measureQuorums(cluster, FEATURE_QUORUMS)).staleReads).toBe(ROUNDS - 1)
})
