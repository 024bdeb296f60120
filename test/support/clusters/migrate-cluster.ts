import { checkMigration, migrateStore } from '../../../src/app/migrate-store.ts'
import { openClusterTarget } from '../../../src/cluster/client/remote/migration-target.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../waiting.ts'

/** Does what `dure migrate` does to a cluster, once the sessions of killed processes have expired. */
export async function migrateCluster(addresses: readonly string[]): Promise<void> {
  const call = { timeoutMs: waitMs }
  await using target = await openClusterTarget({ addresses })
  await eventually(() => checkMigration(target, 'the cluster', call)).toMatchObject({ isMigrating: false })
  await migrateStore(target, { runtime: nodeTime, call })
}
