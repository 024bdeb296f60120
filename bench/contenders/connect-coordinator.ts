import { postgres } from '../../src/engines/postgres/postgres.ts'
import { unreachable } from '../../src/foundation/assert.ts'
import type { Coordinator, CoordinatorTarget } from './coordinator.ts'

/** The concurrency of a worker. */
const JOBS_AT_A_TIME = 50

export async function connectCoordinator(to: CoordinatorTarget): Promise<Coordinator> {
  switch (to.store) {
    case 'dure':
    case 'directory': {
      const { openDure } = await import('./dure/dure-coordinator.ts')
      return openDure(to.store === 'dure' ? { connect: to.target.addresses } : { directory: to.directory })
    }
    case 'etcd':
      return (await import('./etcd/etcd-locks.ts')).connectEtcdLocks(to.target)
    case 'redis':
      return (await import('./redis/redis-locks.ts')).connectRedisLocks(to.port)
    case 'dure-jobs':
      return (await import('./dure/dure-jobs.ts')).openDureJobs(to.options, JOBS_AT_A_TIME)
    case 'bullmq':
      return (await import('./redis/bullmq-jobs.ts')).connectBullmq(to.port, JOBS_AT_A_TIME)
    case 'dure-sagas':
      return (await import('./dure/dure-sagas.ts')).openDureSagas(to.options)
    case 'dure-postgres-locks':
      return (await import('./dure/dure-coordinator.ts')).openDure({ engine: postgres({ url: to.url }) })
    case 'dure-postgres-sagas':
      return (await import('./dure/dure-sagas.ts')).openDureSagas({ engine: postgres({ url: to.url }) })
    case 'dure-postgres-jobs':
      return (await import('./dure/dure-single-jobs.ts')).openDureSingleJobs(to.url)
    case 'pg-boss':
      return (await import('./postgres/pg-boss-single-jobs.ts')).connectPgBossSingleJobs(to.url)
    case 'advisory-locks':
      return (await import('./postgres/advisory-locks.ts')).connectAdvisoryLocks(to.url)
    case 'dbos':
      return (await import('./postgres/dbos-sagas.ts')).connectDbos(to.url)
    default:
      return unreachable(to)
  }
}
