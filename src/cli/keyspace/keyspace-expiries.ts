import { keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasUnorderedScans } from '../../ports/key-value/scan-range.ts'
import { characters } from './keyspace-entries.ts'

/** The keys of a keyspace that are removed automatically. */
export interface Expiries {
  /**
   * When each key expires, on the clock of `performance.now()`. The map is keyed by `characters(key)`. Undefined for a
   * store with `scanUnordered`, which may have more keys than fit in memory: its entries carry their deadlines.
   */
  readonly deadlinesMs: ReadonlyMap<string, number> | undefined
  /** The keys that are attached to a lease, also by `characters(key)`. */
  readonly leasedKeys: ReadonlySet<string>
}

/** Reads the TTLs of a keyspace. */
export async function readExpiries(
  store: KeyValueStore,
  keyspace: string,
  call: CallOptions,
): Promise<Expiries> {
  if (hasUnorderedScans(store)) return { deadlinesMs: undefined, leasedKeys: new Set() }
  const prefix = keyspacePrefix(keyspace)
  const rows = store.range(prefixRange(prefix), { ...call, valueBytesMax: 0, withExpiry: true })
  const deadlinesMs = new Map<string, number>()
  const leasedKeys = new Set<string>()
  for await (const { key, ttlMs, isLeased = false } of rows) {
    if (isLeased) leasedKeys.add(characters(key.subarray(prefix.length)))
    if (ttlMs !== undefined)
      deadlinesMs.set(characters(key.subarray(prefix.length)), performance.now() + ttlMs)
  }
  return { deadlinesMs, leasedKeys }
}
