import { createRequire } from 'node:module'
import {
  type FixedTuning,
  type JobHandler,
  type JobQueues,
  ORDERED_BATCH_SIZE,
  type Tuning,
  tenantOf,
} from '../job-queues.ts'

/** The part of graphile-worker that is used here: the project is type-checked without its types. */
interface GraphileWorker {
  readonly Logger: new (make: () => (level: string, message: string) => void) => unknown
  makeWorkerUtils(options: object): Promise<{
    migrate(): Promise<void>
    addJob(identifier: string, payload: object, options: object): Promise<unknown>
    addJobs(jobs: readonly object[]): Promise<unknown>
    release(): Promise<void>
  }>
  run(options: object): Promise<{ stop(): Promise<void> }>
}

/** The configuration of https://worker.graphile.org/docs/performance, for both throughput and latency. */
const SETTINGS = {
  concurrentJobs: 24,
  maxPoolSize: 25,
  localQueue: { size: 500 },
  completeJobBatchDelay: 0,
  failJobBatchDelay: 0,
}

/** Adjacent jobs of a key make a batch short, after which the worker waits for its next poll: by default for two seconds. */
const KEYED_POLL_MS = 10

function settingsFor(tuning: Tuning): object {
  if (tuning === 'defaults') return {}
  if (tuning === 'ordered')
    return { ...SETTINGS, localQueue: { size: ORDERED_BATCH_SIZE }, pollInterval: KEYED_POLL_MS }
  if (typeof tuning === 'string') return SETTINGS
  const { concurrency: concurrentJobs, jobMs, isOrdered, isBatched } = tuning
  if (isBatched) return { ...SETTINGS, concurrentJobs }
  // Without a local queue, each slot fetches one job at a time.
  if (isOrdered || isBatched === false) return { concurrentJobs }
  // The default pool of 10 connections lets twelve processes fit into one server.
  if (jobMs === undefined) return { ...SETTINGS, concurrentJobs, maxPoolSize: 10, localQueue: { size: 100 } }
  return { concurrentJobs }
}

/**
 * One pool claims as many jobs as the other libraries do for all these queues together. The local queue fetches one
 * queue's share at a time. Without it, each idle slot would poll separately.
 */
function sharedSettings(queues: number, { concurrency }: FixedTuning): object {
  const concurrentJobs = (queues - 1) * concurrency
  return { ...SETTINGS, concurrentJobs, maxPoolSize: 10, localQueue: { size: concurrency } }
}

export async function connectGraphileWorker(url: string): Promise<JobQueues> {
  const { Logger, makeWorkerUtils, run } = createRequire(import.meta.url)('graphile-worker') as GraphileWorker
  // The default logger writes a line for each job.
  const logger = new Logger(() => (level, message) => {
    if (level === 'error') console.error(message)
  })
  const options = { logger, preset: { worker: { connectionString: url, ...SETTINGS } } }
  const utils = await makeWorkerUtils(options)
  await utils.migrate()
  const startPool = async (queues: readonly string[], settings: object, handler: JobHandler) => {
    const taskList = Object.fromEntries(queues.map((queue) => [queue, handler]))
    const preset = { worker: { connectionString: url, ...settings } }
    const runner = await run({ logger, preset, taskList, noHandleSignals: true, parsedCronItems: [] })
    return { [Symbol.asyncDispose]: () => runner.stop() }
  }
  return {
    create: async () => {},
    add: (queue, data) => utils.addJob(queue, data, { queueName: tenantOf(data) }),
    addMany: (identifier, all) =>
      utils.addJobs(all.map((payload) => ({ identifier, payload, queueName: tenantOf(payload) }))),
    addInTransaction: (client, queue, data) =>
      client.query({
        name: 'add_job',
        text: 'select id from graphile_worker.add_job($1, $2)',
        values: [queue, data],
      }),
    work: (queue, tuning, handler) => startPool([queue], settingsFor(tuning), handler),
    workAll: (queues, tuning, handler) => startPool(queues, sharedSettings(queues.length, tuning), handler),
    [Symbol.asyncDispose]: () => utils.release(),
  }
}
