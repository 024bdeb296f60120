import pg from 'pg'
import { bullmqQueues, loadBullmq } from '../bullmq.ts'
import type { JobQueues } from '../job-queues.ts'

/** As many as the other peers have for enqueueing. */
const CONNECTIONS = 25
/** https://docs.bullmq.io/guide/postgresql reports its best rate at 8 to 32. On two cores, 8 beats 25 and 100. */
const CONCURRENCY = 8

export async function connectBullmqOnPostgres(url: string): Promise<JobQueues> {
  const { createPostgresBackend, runMigrations, withBackend } = loadBullmq()
  const client = new pg.Client(url)
  await client.connect()
  await runMigrations(client).finally(() => client.end())
  const connection = { connectionString: url, max: CONNECTIONS }
  return bullmqQueues(withBackend(createPostgresBackend), connection, (tuning) => {
    if (tuning === 'ordered') throw new Error('BullMQ cannot limit the jobs of a key')
    return CONCURRENCY
  })
}
