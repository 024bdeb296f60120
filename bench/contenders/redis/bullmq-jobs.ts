import { createRequire } from 'node:module'
import { BegunJobs, type JobData } from '../begun-jobs.ts'
import type { Coordinator } from '../coordinator.ts'
import type { JobQueues } from '../job-queues.ts'

/** The part of BullMQ that is used here: the project is type-checked without its types. */
interface Bullmq {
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

const defaultJobOptions = {
  removeOnComplete: true,
  attempts: 5,
  backoff: { type: 'exponential', delay: 1_000 },
}

/** BullMQ with its recommended production settings: finished jobs are removed, and the worker has a high concurrency. */
export async function connectBullmq(port: number, concurrency: number): Promise<Coordinator> {
  const { Queue, Worker } = createRequire(import.meta.url)('bullmq') as Bullmq
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null }
  const [left, worked] = ['left', 'worked'].map((name) => new Queue(name, { connection, defaultJobOptions }))
  const jobs = new BegunJobs()
  const worker = new Worker('worked', async ({ data }) => jobs.begin(data), { connection, concurrency })
  await worker.waitUntilReady()
  return {
    calls: jobs.calls(
      (data) => left!.add('job', data),
      (data) => worked!.add('job', data),
    ),
    async close() {
      await Promise.all([worker.close(), left!.close(), worked!.close()])
    },
  }
}

/** The same settings, for loads that start their own workers. */
export function connectBullmqQueues(url: string): JobQueues {
  const { Queue, Worker } = createRequire(import.meta.url)('bullmq') as Bullmq
  const { hostname: host, port } = new URL(url)
  const connection = { host, port: Number(port), maxRetriesPerRequest: null }
  const queues = new Map<string, InstanceType<Bullmq['Queue']>>()
  return {
    create: async (name) => void queues.set(name, new Queue(name, { connection, defaultJobOptions })),
    add: (queue, data) => queues.get(queue)!.add('job', data),
    addMany: (queue, all) => queues.get(queue)!.addBulk(all.map((data) => ({ name: 'job', data }))),
    addInTransaction: () => Promise.reject(new Error('BullMQ cannot join an SQL transaction')),
    async work(queue, tuning, handler) {
      if (typeof tuning === 'string')
        throw new Error(`BullMQ has no settings for ${tuning}: give a concurrency`)
      const worker = new Worker(queue, async () => handler(), { connection, concurrency: tuning.concurrency })
      await worker.waitUntilReady()
      return { [Symbol.asyncDispose]: () => worker.close() }
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([...queues.values()].map((queue) => queue.close()))
    },
  }
}
