import { settingsOf } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { ValueType } from '../../ports/cluster/keyspace-settings.ts'
import { partitionsKey } from '../../ports/cluster/split-settings.ts'
import { bulkWritesOf, PUT_EACH_KEYS_MAX } from '../../ports/key-value/bulk-writes.ts'
import type { CallOptions, KeyValueStore, ValueChange } from '../../ports/key-value/key-value-store.ts'
import { decodeMap, partitionOf } from '../../protocols/partitions/partition-map.ts'
import { showValue } from '../../terminal/value.ts'
import type { Entry } from '../formats/entry-line.ts'
import { LeaderlessWriter } from './leaderless-writer.ts'
import type { Write } from './write-queue.ts'

/** Writes a batch of imported records to the store. It must be idempotent, because a failed batch is retried. */
export type WriteBatch = (batch: readonly Write[], options: CallOptions) => Promise<unknown>

/** How an import writes to one kind of keyspace. */
export interface ImportTarget {
  /** Whether each batch is limited to one key, because the keyspace cannot commit several keys together. */
  readonly commitsOneKey: boolean
  /** For a target whose batches are not commits. */
  readonly batchRecordsMax?: number
  /** The partition of a key, if the keyspace is partitioned. */
  readonly partitionOf?: (key: Uint8Array) => number
  /** Throws `invalid` if the keyspace cannot hold the entry. */
  readonly check: (entry: Entry) => void
  readonly write: WriteBatch
}

type Element = ValueChange[1]

/**
 * Returns the `ImportTarget` that writes records to the given kind of keyspace.
 *
 * Errors: `unsupported` if records with a key template are imported into counters or sets.
 */
export async function importTarget(
  store: KeyValueStore,
  { keyspace, template }: { readonly keyspace: string; readonly template: string | undefined },
  options: CallOptions,
): Promise<ImportTarget> {
  const settings = store.guarantees.leaderless ? await settingsOf(store, keyspace, options) : undefined
  if (settings?.copy === 'consensus') return partitionedTarget(store, keyspace, options)
  if (settings?.copy !== 'quorum') return plainTarget(store)
  const { type, conflicts, copies } = settings
  if (conflicts === 'siblings') return siblingsTarget(store)
  if (type === undefined) return leaderlessTarget(store)
  if (template === undefined)
    return crdtTarget(store, type, (await store.replicas?.(keyspace, options)) ?? copies)
  throw new DureError(
    'unsupported',
    `asked to import records into ${keyspace}, but each value of that keyspace is a ${type}: import into another keyspace, omit --key for a file from dure export, or change ${type}s with dure keyspace add. Nothing was imported`,
  )
}

export const plainTarget = (store: KeyValueStore): ImportTarget => ({
  commitsOneKey: store.guarantees.commit === 'key',
  check: refuseSiblings,
  write: (batch, options) => store.commit({ operations: batch.map(({ operation }) => operation) }, options),
})

/**
 * Keeps each batch within one partition, which avoids a two-phase commit. The map is read once: the store routes each
 * commit itself, so a later split only makes the batches of that partition slower.
 */
async function partitionedTarget(
  store: KeyValueStore,
  keyspace: string,
  options: CallOptions,
): Promise<ImportTarget> {
  const { value } = await store.get(partitionsKey(keyspace), options)
  const map = value && decodeMap(value)
  if (map === undefined) return plainTarget(store)
  const start = keyspacePrefix(keyspace).length
  return { ...plainTarget(store), partitionOf: (key) => partitionOf(map, key, start).id }
}

function leaderlessTarget(store: KeyValueStore): ImportTarget {
  if (bulkWritesOf(store).putEach === undefined) return { ...plainTarget(store), commitsOneKey: true }
  const writer = new LeaderlessWriter(store)
  return {
    commitsOneKey: false,
    batchRecordsMax: PUT_EACH_KEYS_MAX,
    check: refuseSiblings,
    write: (batch, options) =>
      writer.write(
        batch.map(({ operation }) => operation),
        options,
      ),
  }
}

function refuseSiblings({ siblings }: Entry): void {
  if (siblings === undefined) return
  throw new DureError(
    'invalid',
    `the key has ${siblings.length + 1} concurrent values, but this keyspace holds one value per key: import into a keyspace with --conflicts siblings, or keep only the first value with --drop-siblings`,
  )
}

function refuseTtl({ ttlMs }: Entry): void {
  if (ttlMs === undefined) return
  throw new DureError(
    'invalid',
    'the key has a TTL, but siblings, counters and sets cannot expire: import into another keyspace, or make the keys permanent with --drop-ttls',
  )
}

const siblingsTarget = (store: KeyValueStore): ImportTarget => ({
  commitsOneKey: true,
  check: refuseTtl,
  write: async (batch, options) => {
    const { operation, siblings = [] } = batch[0]!
    const { key, value, ttlMs } = operation
    // Use this one read as the causal context of every put below. No put then supersedes another, so the store keeps
    // all their values as siblings (concurrent values).
    const replaces = await store.get(key, options)
    for (const one of [value, ...siblings]) await store.put(key, one, { ...options, ttlMs, replaces })
    return undefined
  },
})

/** Counters and sets have no `put`, so the import applies the difference from the current value. */
function crdtTarget(store: KeyValueStore, type: ValueType, replicas: number): ImportTarget {
  return {
    commitsOneKey: true,
    check: (entry) => {
      refuseSiblings(entry)
      refuseTtl(entry)
      const shown = showValue(entry.value)
      const value: unknown = shown.encoding === 'json' ? JSON.parse(shown.text) : undefined
      if (type === 'counter' ? Number.isSafeInteger(value) : isSet(value)) return
      const needed =
        type === 'counter' ? 'an integer below 2^53' : 'an array of strings, numbers and booleans'
      throw new DureError('invalid', `a ${type} needs ${needed}; got ${shown.text.slice(0, 40)}`)
    },
    write: async (batch, options) => {
      const { key, value, ttlMs } = batch[0]!.operation
      if (ttlMs !== undefined) throw new DureError('unsupported', `a ${type} cannot expire: omit --ttl`)
      // Read from every replica. If the read missed an earlier import, the imported amount would be added to the
      // counter twice.
      const found = await store.get(key, { ...options, read: replicas })
      const [wanted, current] = [JSON.parse(text(value)), found.value && JSON.parse(text(found.value))]
      const changes = type === 'counter' ? counterChanges(wanted, current) : setChanges(wanted, current)
      if (changes.length === 0) return
      try {
        await store.update!(key, changes, options)
      } catch (cause) {
        if (type === 'set' || !(cause instanceof DureError) || cause.outcome !== 'unknown') throw cause
        // Do not retry a counter update whose outcome is unknown. It could still apply after the retry has read the
        // counter, and the amount would then be added twice.
        const message = `the update of a counter was not confirmed (${cause.message})`
        throw new DureError('unavailable', message, { cause, outcome: 'unknown', retryable: false })
      }
    },
  }
}

const isSet = (value: unknown): boolean =>
  Array.isArray(value) && value.every((element) => typeof element !== 'object')

const counterChanges = (wanted: number, current: number | undefined): ValueChange[] =>
  wanted === current ? [] : [['add', wanted - (current ?? 0)]]

function setChanges(wanted: readonly Element[], current: readonly Element[] | undefined): ValueChange[] {
  // A set's key does not exist until its first update, so create an empty set by adding an element and deleting it.
  if (current === undefined && wanted.length === 0)
    return [
      ['add', ''],
      ['delete', ''],
    ]
  const [keep, present] = [new Set(wanted), new Set(current)]
  return [
    ...[...present].filter((element) => !keep.has(element)).map((element) => ['delete', element] as const),
    ...wanted.filter((element) => !present.has(element)).map((element) => ['add', element] as const),
  ]
}
