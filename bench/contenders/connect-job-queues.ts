import { unreachable } from '../../src/foundation/assert.ts'
import type { JobQueues, JobTarget } from './job-queues.ts'

export async function connectJobQueues({ library, url, httpAddresses }: JobTarget): Promise<JobQueues> {
  switch (library) {
    case 'Dure':
    case 'Dure on a cluster':
      return (await import('./dure/dure-queues.ts')).openDureQueues({ library, url, httpAddresses })
    case 'BullMQ':
      return (await import('./redis/bullmq-jobs.ts')).connectBullmqQueues(url)
    case 'BullMQ on PostgreSQL':
      return (await import('./postgres/bullmq-queues.ts')).connectBullmqOnPostgres(url)
    case 'graphile-worker':
      return (await import('./postgres/graphile-queues.ts')).connectGraphileWorker(url)
    case 'pg-boss':
      return (await import('./postgres/pg-boss-queues.ts')).connectPgBoss(url)
    default:
      return unreachable(library)
  }
}
