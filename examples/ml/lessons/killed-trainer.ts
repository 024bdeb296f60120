/** A trainer is killed in the middle of a run, and another one continues from the last checkpoint. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { TestCluster } from 'dure/testing'
import { trainingSet } from '../dataset.ts'
import { ExperimentLog } from '../experiment-log.ts'
import { Model } from '../model.ts'
import { checkpointsOf, loadModel, openTraining } from '../training.ts'

export const EPOCHS = 6
export const FATAL_EPOCH = 4
const RUN = 'run-1'

export interface TrainedEpoch {
  readonly trainer: string
  readonly epoch: number
  readonly loss: number
  /** The checkpoint from which the epoch started. The first epoch has none. */
  readonly from: string | undefined
}

export interface ResumedRun {
  readonly epochs: readonly TrainedEpoch[]
  readonly version: number
  /** Whether the weights equal those of a run that was not interrupted. */
  readonly isIdentical: boolean
  readonly checkpoints: readonly string[]
  readonly lineage: readonly string[]
}

export async function killTrainer(cluster: TestCluster): Promise<ResumedRun> {
  const dure = await cluster.open()
  const training = await openTraining(dure)
  const epochs: TrainedEpoch[] = []
  const run = await training.start({ name: RUN, epochs: EPOCHS }, { id: RUN })

  using first = startTrainer(cluster, 'A', FATAL_EPOCH)
  first.on('message', (trained: TrainedEpoch) => {
    epochs.push(trained)
    if (trained.epoch === FATAL_EPOCH) first.kill('SIGKILL')
  })
  await once(first, 'exit')

  using second = startTrainer(cluster, 'B')
  second.on('message', (trained: TrainedEpoch) => epochs.push(trained))
  const version = await run.result()
  second.disconnect()
  await once(second, 'exit')

  const uninterrupted = new Model()
  for (let epoch = 1; epoch <= EPOCHS; epoch++) uninterrupted.train(trainingSet)
  const resumed = await loadModel(dure.blobs('weights'), RUN)
  const isIdentical = Buffer.compare(resumed.toBytes(), uninterrupted.toBytes()) === 0
  const checkpoints: string[] = []
  for await (const { key } of checkpointsOf(dure).list()) checkpoints.push(key)
  const lineage = await (await ExperimentLog.open(dure)).lineage(RUN)
  return { epochs, version, isIdentical, checkpoints, lineage }
}

function startTrainer(cluster: TestCluster, name: string, fatalEpoch = 0): ChildProcess {
  const program = new URL('../trainer.ts', import.meta.url)
  return fork(program, [name, cluster.addresses.join(), String(fatalEpoch)]).once('exit', (code) => {
    if (code) throw new Error(`trainer ${name} failed with exit code ${code}`)
  })
}
