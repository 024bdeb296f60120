import type { Coordinator } from '../coordinator.ts'
import { JOB, SINGLE_JOBS_QUEUE } from '../job-queues.ts'
import { OrderTransactions } from './order-transactions.ts'
import { inTransaction, startPgBoss } from './pg-boss-queues.ts'

/** Adds or completes one job for each call. The queue must exist. */
export async function connectPgBossSingleJobs(url: string): Promise<Coordinator> {
  const boss = await startPgBoss({ connectionString: url, supervise: false, migrate: false })
  const orders = new OrderTransactions(url)
  // With batches of one, `work` sleeps for the polling interval after each job. Fetching directly is much faster.
  const fetchId = async (): Promise<string> => {
    const [job] = await boss.fetch(SINGLE_JOBS_QUEUE)
    if (job === undefined) throw new Error('pg-boss fetched no job, although the queue should have a backlog')
    return job.id
  }
  return {
    calls: {
      add: () => boss.send(SINGLE_JOBS_QUEUE, JOB),
      complete: async () => boss.complete(SINGLE_JOBS_QUEUE, await fetchId()),
      async confirm() {
        const id = await fetchId()
        await orders.run((client) => boss.complete(SINGLE_JOBS_QUEUE, id, null, inTransaction(client)))
      },
    },
    async close() {
      await boss.stop({ graceful: false })
      await orders.close()
    },
  }
}
