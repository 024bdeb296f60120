import { type AnyKeyspaceSettings, createKeyspace } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { text } from '../../foundation/bytes.ts'
import { NAME_CHARACTERS_MAX } from '../../foundation/resource-name.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { PREPARE_TIMEOUT_MS, type Workload } from './workload.ts'

/**
 * Defines the keyspace of one test run. If the store does not support the replication mode in `settings`, the run falls
 * back to an ordinary keyspace and still checks the same guarantees.
 */
export function createRunKeyspace(name: string, prefix: string, settings: AnyKeyspaceSettings) {
  const keyspace = `${name}-${prefix.replaceAll(/[^a-z0-9]/g, '-')}`.slice(0, NAME_CHARACTERS_MAX)
  return {
    name: keyspace,
    prefix: text(keyspacePrefix(keyspace)),
    async prepare(store: KeyValueStore, runtime: Runtime): Promise<void> {
      const { partitions, leaderless } = store.guarantees
      if ((settings.copy === 'consensus' ? partitions : leaderless) !== true) return
      await createKeyspace({ store, runtime }, keyspace, settings, { timeoutMs: PREPARE_TIMEOUT_MS })
    },
  }
}

/** Runs the workload in a keyspace with these settings. */
export const inKeyspace = (workload: Workload, settings: AnyKeyspaceSettings): Workload => ({
  ...workload,
  plan({ workers, prefix }) {
    const keyspace = createRunKeyspace(workload.name, prefix, settings)
    return { ...workload.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
})
