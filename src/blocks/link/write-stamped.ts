import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { isTag, tagOfWrite, tagPrefix, type Writer } from '../../ports/key-value/link-tags.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { encodeKey } from '../keyspace/key-codec.ts'

interface StampedWrite {
  readonly key: string
  /** Undefined deletes the key. */
  readonly value: number | undefined
  readonly nowMs: number
  readonly ttlMs?: number | undefined
}

/**
 * Commits a write together with its tag, as a cluster does for a linked keyspace. Workloads and tests use it to run a
 * link on a store of another kind.
 */
export async function writeStamped(
  side: Writer & { readonly store: KeyValueStore; readonly keyspace: string },
  { key: name, value, nowMs, ttlMs }: StampedWrite,
  options?: CallOptions,
): Promise<void> {
  const { store, keyspace } = side
  const [key, tagKey] = [encodeKey(keyspace, name), concatBytes([tagPrefix(keyspace), utf8(name)])]
  const write: Operation =
    value === undefined
      ? { kind: 'delete', key }
      : { kind: 'put', key, value: utf8(`${value}`), ...(ttlMs !== undefined && { ttlMs }) }
  for (let isCommitted = false; !isCommitted;) {
    const previous = await store.get(tagKey, options)
    const tag = {
      ...tagOfWrite(previous.value && parseRow(tagKey, previous.value, isTag), side, nowMs),
      ...(value === undefined ? { isDeleted: true } : { expiresAtMs: ttlMs && Math.floor(nowMs) + ttlMs }),
    }
    const comparisons = [{ key: tagKey, version: previous.version }]
    const operations: Operation[] = [write, { kind: 'put', key: tagKey, value: utf8(JSON.stringify(tag)) }]
    isCommitted = (await store.commit({ comparisons, operations }, options)).committed
  }
}
