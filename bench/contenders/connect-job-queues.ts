import { unreachable } from '../../src/foundation/assert.ts'
import type { JobQueues, JobTarget } from './job-queues.ts'

export async function connectJobQueues({ library, url }: JobTarget): Promise<JobQueues> {
  switch (library) {
    case 'Dure':
      return (await import('./dure/dure-postgres-queues.ts')).openDureQueues(url)
    case 'graphile-worker':
      return (await import('./postgres/graphile-queues.ts')).connectGraphileWorker(url)
    case 'pg-boss':
      return (await import('./postgres/pg-boss-queues.ts')).connectPgBoss(url)
    default:
      return unreachable(library)
  }
}
