import { BegunJobs } from '../begun-jobs.ts'
import { bullmqQueues, defaultJobOptions, loadBullmq } from '../bullmq.ts'
import type { Coordinator } from '../coordinator.ts'
import type { JobQueues } from '../job-queues.ts'

/** BullMQ with its recommended production settings: finished jobs are removed, and the worker has a high concurrency. */
export async function connectBullmq(port: number, concurrency: number): Promise<Coordinator> {
  const { Queue, Worker } = loadBullmq()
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
  const { hostname: host, port } = new URL(url)
  return bullmqQueues(loadBullmq(), { host, port: Number(port), maxRetriesPerRequest: null }, (tuning) => {
    throw new Error(`BullMQ on Redis has no settings for ${tuning}: give a concurrency`)
  })
}
