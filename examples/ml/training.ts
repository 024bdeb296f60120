import type { Blobs, Dure, Saga } from 'dure'
import { testSet, trainingSet } from './dataset.ts'
import { Conflict, NotFound } from './errors.ts'
import { ExperimentLog } from './experiment-log.ts'
import { Model } from './model.ts'
import { Registry } from './registry.ts'

export const MODEL = 'churn'

interface Run {
  readonly name: string
  readonly epochs: number
}

/** Semi-synchronous replication: a write waits for two nodes, and the third follows. */
export const checkpointsOf = (dure: Dure): Blobs => dure.blobs('checkpoints', { acknowledge: 2 })

export async function loadModel(blobs: Blobs, key: string): Promise<Model> {
  const blob = await blobs.get(key)
  if (blob === undefined) throw new NotFound(`${blobs.name} has no blob ${key}`)
  return new Model(await blob.bytes())
}

/**
 * Binds a name to its settings for ever, because it also names the run's weights and notes. The saga's id cannot do
 * that: it is free again a week after the run has ended.
 */
export function reserveName(dure: Dure, { name, epochs }: Run): Promise<void> {
  const runs = dure.keyspace<Run>('runs')
  return dure.transact(async (tx) => {
    const { value: earlier } = await tx.get(runs, name)
    if (earlier === undefined) tx.put(runs, name, { name, epochs })
    else if (earlier.epochs !== epochs)
      throw new Conflict(`the run ${name} has ${earlier.epochs} epochs, not ${epochs}: choose another name`)
  })
}

/**
 * The workflow that trains, evaluates and registers a model, and returns its version. The steps pass on the keys of
 * checkpoints, so the weights may have any size. `onEpoch` is called before the epoch's checkpoint is saved.
 * Only a name that is taken fails a run. After any other error it keeps its epochs, and retries the step for 23 hours.
 */
export async function openTraining(
  dure: Dure,
  onEpoch?: (epoch: number, loss: number, from: string | undefined) => unknown,
): Promise<Saga<Run, number>> {
  const checkpoints = checkpointsOf(dure)
  const registry = new Registry(dure)
  const log = await ExperimentLog.open(dure)
  const load = async (key: string | undefined): Promise<Model> =>
    key ? loadModel(checkpoints, key) : new Model()

  return dure.saga(
    'training',
    async (steps, { name, epochs }: Run) => {
      await steps.step('reserve name', () => reserveName(dure, { name, epochs }))
      // Registered weights may be live, so a repeated run must not write them again.
      const registered = await steps.step('find version', () => registry.find(MODEL, name))
      if (registered !== null) return registered

      await steps.step('start', () => log.note(`${name}/start`, { text: `${epochs} epochs` }))

      let latest: string | undefined
      for (let epoch = 1; epoch <= epochs; epoch++) {
        latest = await steps.step(`epoch-${epoch}`, async ({ signal }) => {
          const model = await load(latest)
          const loss = model.train(trainingSet)
          await onEpoch?.(epoch, loss, latest)
          const key = `${name}/epoch-${epoch}`
          // `resume` reuses the chunks of a trainer that was killed during this upload.
          await checkpoints.put(key, model.toBytes(), { metadata: { loss }, resume: true, signal })
          // A retry of this step needs the previous checkpoint, so keep at least two.
          await checkpoints.prune({ prefix: `${name}/`, keepLast: 3, signal })
          return key
        })
      }

      await steps.step('evaluate', async () => {
        const percent = Math.round(100 * (await load(latest)).accuracy(testSet))
        await log.note(`${name}/evaluation`, { text: `accuracy ${percent}%`, after: `${name}/start` })
      })

      return steps.step('register', async () => {
        // Registered weights have their own store, which is never pruned.
        await dure.blobs('weights').put(name, (await load(latest)).toBytes())
        const version = await registry.register(MODEL, name)
        await log.note(name, { text: `version ${version}`, after: `${name}/evaluation` })
        return version
      })
    },
    { undoOn: [Conflict] },
  )
}
