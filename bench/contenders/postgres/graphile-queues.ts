import { createRequire } from 'node:module'
import { type JobQueues, ORDERED_BATCH_SIZE, type Tuning, tenantOf } from '../job-queues.ts'

/** The part of graphile-worker that is used here: the project is type-checked without its types. */
interface GraphileWorker {
  readonly Logger: new (make: () => (level: string, message: string) => void) => unknown
  makeWorkerUtils(options: object): Promise<{
    migrate(): Promise<void>
    addJob(identifier: string, payload: object): Promise<unknown>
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

function settingsFor(tuning: Tuning): object {
  if (tuning === 'ordered') return { ...SETTINGS, localQueue: { size: ORDERED_BATCH_SIZE } }
  if (typeof tuning === 'string') return SETTINGS
  const { concurrency: concurrentJobs, jobMs } = tuning
  // The default pool of 10 connections lets twelve processes fit into one server.
  if (jobMs === undefined) return { ...SETTINGS, concurrentJobs, maxPoolSize: 10, localQueue: { size: 100 } }
  return { concurrentJobs }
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
  return {
    create: async () => {},
    add: (queue, data) => utils.addJob(queue, data),
    addMany: (identifier, all) =>
      utils.addJobs(all.map((payload) => ({ identifier, payload, queueName: tenantOf(payload) }))),
    addInTransaction: (client, queue, data) =>
      client.query({
        name: 'add_job',
        text: 'select id from graphile_worker.add_job($1, $2)',
        values: [queue, data],
      }),
    async work(queue, tuning, handler) {
      const taskList = { [queue]: handler }
      const preset = { worker: { connectionString: url, ...settingsFor(tuning) } }
      const runner = await run({ logger, preset, taskList, noHandleSignals: true, parsedCronItems: [] })
      return { [Symbol.asyncDispose]: () => runner.stop() }
    },
    [Symbol.asyncDispose]: () => utils.release(),
  }
}
