import { createRequire } from 'node:module'
import type { JobData } from './begun-jobs.ts'
import type { JobQueues, Tuning } from './job-queues.ts'

/** The part of BullMQ that is used here: the project is type-checked without its types. */
interface BullmqClasses {
  readonly Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object): Promise<unknown>
    addBulk(jobs: readonly object[]): Promise<unknown>
    close(): Promise<void>
  }
  readonly Worker: new (
    name: string,
    run: (job: { readonly data: JobData }) => Promise<unknown>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown>; close(): Promise<void> }
}

interface Bullmq extends BullmqClasses {
  readonly createPostgresBackend: unknown
  withBackend(factory: unknown): BullmqClasses
  runMigrations(client: object): Promise<unknown>
}

export const loadBullmq = (): Bullmq => createRequire(import.meta.url)('bullmq')

/** As BullMQ recommends for production, finished jobs are removed. */
export const defaultJobOptions = {
  removeOnComplete: true,
  attempts: 5,
  backoff: { type: 'exponential', delay: 1_000 },
}

/** BullMQ's queues on either of its back ends. `concurrencyFor` serves the tunings that name no concurrency. */
export function bullmqQueues(
  { Queue, Worker }: BullmqClasses,
  connection: object,
  concurrencyFor: (tuning: Extract<Tuning, string>) => number,
): JobQueues {
  const queues = new Map<string, InstanceType<BullmqClasses['Queue']>>()
  return {
    create: async (name) => void queues.set(name, new Queue(name, { connection, defaultJobOptions })),
    add: (queue, data) => queues.get(queue)!.add('job', data),
    addMany: (queue, all) => queues.get(queue)!.addBulk(all.map((data) => ({ name: 'job', data }))),
    addInTransaction: () => Promise.reject(new Error('BullMQ cannot join an SQL transaction')),
    async work(queue, tuning, handler) {
      const concurrency = typeof tuning === 'string' ? concurrencyFor(tuning) : tuning.concurrency
      const worker = new Worker(queue, async ({ data }) => handler(data), { connection, concurrency })
      await worker.waitUntilReady()
      return { [Symbol.asyncDispose]: () => worker.close() }
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([...queues.values()].map((queue) => queue.close()))
    },
  }
}
