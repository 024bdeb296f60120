import { unreachable } from '../../../foundation/assert.ts'
import type { EngineName, EngineOptions, TestedEngine } from './tested-engine.ts'

/** Starts or connects to the engine that is to be tested. Each engine's code is imported only when it is used. */
export async function openEngine(name: EngineName, options: EngineOptions): Promise<TestedEngine> {
  switch (name) {
    case 'embedded': {
      if (options.endpoints !== undefined) {
        const { openRunningCluster } = await import('./running-cluster.ts')
        return openRunningCluster(options, options.endpoints)
      }
      const { openProcesses } = await import('./processes.ts')
      return openProcesses(options)
    }
    case 'etcd': {
      const { openEtcd } = await import('./etcd.ts')
      return openEtcd(options)
    }
    case 'postgres': {
      const { openPostgres } = await import('./postgres.ts')
      return openPostgres(options)
    }
    case 'postgres-replicas':
      return (await import('./sql-replicas.ts')).openPostgresReplicas(options)
    case 'mariadb-replicas':
      return (await import('./sql-replicas.ts')).openMariadbReplicas(options)
    default:
      return unreachable(name)
  }
}
