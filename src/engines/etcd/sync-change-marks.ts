import { concatBytes, prefixEnd, text, utf8 } from '../../foundation/bytes.ts'
import { IndexKeys } from '../../ports/key-value/change-marks.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import type { Calls } from '../core/call.ts'
import type { Keys } from './keys.ts'
import type { Rpc } from './rpc.ts'
import {
  decodeRange,
  decodeTransaction,
  encodeRange,
  encodeTransaction,
  type KeyValue,
} from './wire/key-value-messages.ts'

/**
 * The number of keys per page when scanning for modified rows. To filter by revision, etcd reads the whole remaining
 * range for every page, so few large pages are cheapest. They carry no values, so they stay small in bytes.
 */
const PAGE_KEYS = 4_000
/**
 * The maximum number of change marks written per commit. etcd allows 128 operations per transaction, and the engine
 * needs one of them to deduplicate the write.
 */
const BATCH_KEYS = 100
const noValue = new Uint8Array(0)

interface Dependencies {
  readonly store: Pick<KeyValueStore, 'commit'>
  readonly rpc: Rpc
  readonly calls: Calls
  readonly keys: Keys
}

/**
 * Finds the rows of an indexed keyspace that were put without updating its secondary indexes, and writes a change mark
 * for each so that it gets reindexed. Such a row is newer than its index record `row\0KEY`. Only rows put after the
 * revision stored in the keyspace's `synced` row are examined. The marks are written before `synced` advances, so a
 * crash or a concurrent call can at worst mark a row twice.
 */
export async function syncChangeMarks(
  dependencies: Dependencies,
  keyspace: string,
  options: CallOptions | undefined,
): Promise<void> {
  const { store, rpc, calls, keys } = dependencies
  const index = new IndexKeys(keyspace)
  const { revision, pairs } = await read(dependencies, [index.definitions, index.synced], options)
  const [definitions, synced] = pairs
  if (definitions === undefined) return
  // Skip rows that are older than the index definitions: the initial index build covers them, so they need no change
  // marks.
  const since = Math.max(definitions.createRevision, (synced && Number(text(synced.value))) || 0)
  const isSyncedTheOnlyWrite = revision === since + 1 && revision === synced?.modRevision
  if (revision === since || isSyncedTheOnlyWrite) return

  const { from, end } = keys.toEtcdRange(index.keyspacePrefix, prefixEnd(index.keyspacePrefix))!
  let hasChanges = false
  // Later pages may include rows written after `revision`. That is harmless, because the next sync examines them again.
  for (let key: Uint8Array | undefined = from; key !== undefined;) {
    const request = { key, rangeEnd: end, limit: PAGE_KEYS, keysOnly: true, minModRevision: since + 1 }
    const page = await calls.run(options, async (call) => {
      const response = decodeRange(await rpc.request(call, '/etcdserverpb.KV/Range', encodeRange(request)))
      rpc.connections.checkHeader(response.header)
      return response
    })
    for (let at = 0; at < page.pairs.length; at += BATCH_KEYS)
      await markForeign(dependencies, index, page.pairs.slice(at, at + BATCH_KEYS), options)
    hasChanges ||= page.pairs.length > 0
    const last: KeyValue | undefined = page.more ? page.pairs.at(-1) : undefined
    key = last && concatBytes([last.key, Uint8Array.of(0)])
  }
  if (!hasChanges) return
  // Store the revision up to which rows have been examined. If the comparison fails, another client has already
  // advanced it.
  await store.commit(
    {
      comparisons: [{ key: index.synced, version: versionFromNumber(synced?.modRevision ?? 0) }],
      operations: [{ kind: 'put', key: index.synced, value: utf8(`${revision}`) }],
    },
    options,
  )
}

async function markForeign(
  dependencies: Dependencies,
  index: IndexKeys,
  changed: readonly KeyValue[],
  options: CallOptions | undefined,
): Promise<void> {
  const rows = changed.map(({ key }) =>
    dependencies.keys.toUserKey(key).subarray(index.keyspacePrefix.length),
  )
  const records = rows.map((row) => index.row(row))
  const { pairs } = await read(dependencies, records, options)
  const marks = rows
    .filter((_, i) => (pairs[i]?.modRevision ?? 0) < changed[i]!.modRevision)
    .map((row) => index.mark(row))
  // Remove duplicate change marks. They occur because all overlong keys share one mark (the same `Uint8Array`
  // instance), which means "reindex all rows".
  const operations = [...new Set(marks)].map((key) => ({ kind: 'put' as const, key, value: noValue }))
  if (operations.length > 0) await dependencies.store.commit({ operations }, options)
}

/** Reads keys from one snapshot, with their revisions. Unlike `getMany`, it accepts keys over `limits.keyBytesMax`. */
function read(
  { rpc, calls, keys }: Dependencies,
  wanted: readonly Uint8Array[],
  options: CallOptions | undefined,
): Promise<{ readonly revision: number; readonly pairs: readonly (KeyValue | undefined)[] }> {
  const success = wanted.map((key) => ({ kind: 'range' as const, key: keys.toEtcdKey(key) }))
  const message = encodeTransaction({ compares: [], success, failure: [] })
  return calls.run(options, async (call) => {
    const { header, responses } = decodeTransaction(await rpc.request(call, '/etcdserverpb.KV/Txn', message))
    rpc.connections.checkHeader(header)
    const pairs = responses.map((response) => (response.kind === 'range' ? response.pairs[0] : undefined))
    return { revision: header.revision, pairs }
  })
}
