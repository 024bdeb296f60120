/** A node receives a metric, but not the experiment that was written before it. What does a reader there see? */
import type { TestCluster } from 'dure/testing'
import { ExperimentLog } from '../experiment-log.ts'

export interface LogRead {
  readonly consistency: 'eventual' | 'causal'
  readonly seesMetric: boolean
  readonly seesExperiment: boolean
}

/** Needs a simulated cluster of its own: only on virtual time is the read sure to come before anti-entropy. */
export async function readEarlyMetric(
  cluster: TestCluster,
  consistency: LogRead['consistency'],
): Promise<LogRead> {
  const writer = await ExperimentLog.open(await cluster.open({ node: 2 }))
  const reader = await ExperimentLog.open(await cluster.open({ node: 3 }))

  await cluster.partition([[1, 2], [3]])
  await writer.note('experiment', { text: 'training has started' })
  await cluster.partition([[1], [2, 3]])
  await writer.note('metric', { text: 'the model has been evaluated' })

  const seesMetric = await reader.has('metric', consistency)
  const seesExperiment = await reader.has('experiment', consistency)
  return { consistency, seesMetric, seesExperiment }
}
