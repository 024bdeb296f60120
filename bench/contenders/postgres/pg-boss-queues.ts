import { createRequire } from 'node:module'
import type pg from 'pg'
import { type JobQueues, ORDERED_BATCH_SIZE, type Tuning, tenantOf } from '../job-queues.ts'

/** The part of pg-boss that is used here: the project is type-checked without its types. */
interface PgBoss {
  on(event: 'error', listener: (error: unknown) => void): void
  start(): Promise<unknown>
  createQueue(name: string, options: object): Promise<void>
  send(name: string, data: object, options?: object): Promise<unknown>
  insert(name: string, jobs: readonly object[]): Promise<unknown>
  fetch(name: string): Promise<readonly { readonly id: string }[]>
  complete(name: string, id: string, data?: null, options?: object): Promise<unknown>
  work(
    name: string,
    options: object,
    handler: (jobs: readonly { readonly data: object }[]) => Promise<void>,
  ): Promise<unknown>
  deleteQueuedJobs(name: string): Promise<number>
  offWork(name: string, options: object): Promise<void>
  stop(options: object): Promise<void>
}

const CONNECTIONS = 25
/** The shortest interval that pg-boss accepts. */
const POLLING = { pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 }
const WORK: Readonly<Record<Extract<Tuning, string>, object>> = {
  defaults: {},
  // Without the burst option, a worker sleeps for the polling interval after each batch.
  throughput: { ...POLLING, batchSize: 1_000, localConcurrency: 2, burstWhenBatchFull: true },
  latency: POLLING,
  ordered: { ...POLLING, batchSize: ORDERED_BATCH_SIZE, burstWhenBatchFull: true, groupConcurrency: 1 },
}

function workOptions(tuning: Tuning): object {
  if (typeof tuning === 'string') return WORK[tuning]
  const { concurrency, isOrdered, isNotified, isBatched } = tuning
  if (isBatched === false) return { localConcurrency: concurrency }
  return {
    // With notifications, pg-boss polls only every 30 seconds by default.
    ...(!isNotified && POLLING),
    batchSize: concurrency,
    burstWhenBatchFull: true,
    ...(isOrdered && { groupConcurrency: 1 }),
  }
}

function queueOptions(tuning: Tuning): object {
  if (typeof tuning === 'string' ? tuning === 'defaults' : tuning.isBatched === false) return {}
  // PostgreSQL serializes commits that notify, so notifications are on only where they help.
  const notify = typeof tuning === 'string' ? tuning === 'latency' : tuning.isNotified === true
  return { partition: true, notify }
}

function groupOf(data: object): object {
  const id = tenantOf(data)
  return id === undefined ? {} : { group: { id } }
}

export async function startPgBoss(options: object): Promise<PgBoss> {
  const { PgBoss } = createRequire(import.meta.url)('pg-boss') as { PgBoss: new (options: object) => PgBoss }
  const boss = new PgBoss({ ...options, schedule: false })
  boss.on('error', (error) => console.error(error))
  await boss.start()
  return boss
}

/** The options that make a call part of the open transaction of `client`. */
export const inTransaction = (client: pg.Client): object => ({
  db: { executeSql: (text: string, values: unknown[]) => client.query(text, values) },
})

export async function connectPgBoss(url: string): Promise<JobQueues> {
  const boss = await startPgBoss({ connectionString: url, max: CONNECTIONS, useListenNotify: true })
  return {
    create: (queue, tuning) => boss.createQueue(queue, queueOptions(tuning)),
    add: (queue, data) => boss.send(queue, data, groupOf(data)),
    addMany: (queue, all) =>
      boss.insert(
        queue,
        all.map((data) => ({ data, ...groupOf(data) })),
      ),
    addInTransaction: (client, queue, data) => boss.send(queue, data, inTransaction(client)),
    async work(queue, tuning, handler) {
      await boss.work(queue, workOptions(tuning), async (jobs) => {
        await Promise.all(jobs.map(({ data }) => handler(data)))
      })
      return { [Symbol.asyncDispose]: () => boss.offWork(queue, { wait: true }) }
    },
    [Symbol.asyncDispose]: () => boss.stop({ graceful: false }),
  }
}
