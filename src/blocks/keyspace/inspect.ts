import { DureError } from '../../foundation/errors.ts'
import { INDEX_KEYSPACE } from '../../ports/key-value/change-marks.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasUnorderedScans } from '../../ports/key-value/scan-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { listNames } from '../core/rows/list-names.ts'
import { progressOf } from './indexes/build.ts'
import { decodeIndexes, type StoredIndex } from './indexes/catalog.ts'
import { Duplicates } from './indexes/duplicates.ts'
import { IndexCall } from './indexes/index-call.ts'
import { IndexLayout, PENDING, restOf, slotOf } from './indexes/index-layout.ts'
import { keyspaceNames, scanKeyspaceNames } from './keyspace-names.ts'

export const UNINDEXED_ROWS_MAX = 1_000

export interface ListedIndex extends StoredIndex {
  readonly keyspace: string
  /** The number of rows scanned so far. Set only while the index is being built. */
  readonly scannedRows?: number
  /**
   * The number of rows that were written without updating this index and are not reindexed yet, counted up to
   * `UNINDEXED_ROWS_MAX`. Absent if there are none.
   */
  readonly unindexedRows?: number
  /** The violations of a unique index found by a build or a repair: one list of row keys per duplicated value. */
  readonly duplicates?: readonly (readonly string[])[]
}

/**
 * Lists the keyspaces that have keys, in order. It misses those created with `createKeyspace`, whose keys are stored
 * separately. The key ranges of the `skipped` keyspaces are not read, so those need not be available.
 */
export async function* keyspacesWithKeys(
  store: KeyValueStore,
  options: ReadOptions,
  skipped: Iterable<string> = [],
): AsyncGenerator<string> {
  if (hasUnorderedScans(store)) {
    const names = await scanKeyspaceNames(store, options)
    for (const name of skipped) names.delete(name)
    return yield* [...names].sort()
  }
  const bounds = [undefined, ...[...skipped].sort()]
  for (const [i, after] of bounds.entries())
    yield* keyspaceNames(store, options, { after, before: bounds[i + 1] })
}

/** The definitions of a keyspace's indexes, in one read. */
export const storedIndexes = async (
  store: KeyValueStore,
  keyspace: string,
  options: ReadOptions,
): Promise<readonly StoredIndex[]> =>
  decodeIndexes(await store.get(new IndexLayout(keyspace).definitions, options))

interface GuardOptions extends CallOptions {
  readonly override: string
  readonly allowDuplicates?: boolean | undefined
}

/**
 * Refuses a write by a tool to a keyspace with a unique index, which only a program with its `by` function can enforce.
 * `override` names the flag that sets `allowDuplicates`. Returns the names of the keyspace's indexes.
 *
 * The read is eventual, which needs no leader, so it does not delay a write that succeeds without one.
 */
export async function refuseUniqueIndexes(
  store: KeyValueStore,
  keyspace: string,
  { override, allowDuplicates, ...call }: GuardOptions,
): Promise<readonly string[]> {
  const stored = await storedIndexes(store, keyspace, { ...call, consistency: 'eventual' }).catch(
    (error: unknown) => {
      // Every role that may write a key may read the definitions, so the write is refused too, with better advice.
      if (hasCode(error, 'forbidden')) return []
      throw error
    },
  )
  const indexes = stored.filter(({ state }) => state !== 'dropping')
  const unique = indexes.find((index) => index.unique)
  if (unique === undefined || allowDuplicates) return indexes.map(({ name }) => name)
  throw new DureError(
    'invalid',
    `the keyspace ${keyspace} has the unique index ${unique.name}, which this write cannot check: write through a program that declares the index, or use ${override} if you know that there are no duplicates`,
  )
}

/**
 * Lists the stored indexes of one keyspace, or of all. The caller need not declare the indexes, and nothing is written.
 */
export async function listIndexes(
  context: BlockContext,
  only: string | undefined,
  options: CallOptions,
): Promise<ListedIndex[]> {
  const { store } = context
  const listed: ListedIndex[] = []
  for await (const keyspace of only === undefined
    ? listNames(store, `${INDEX_KEYSPACE}\0`, options)
    : [only]) {
    const layout = new IndexLayout(keyspace)
    const where = `keyspace ${keyspace}`
    for (const index of await storedIndexes(store, keyspace, options)) {
      const call = new IndexCall(context, where, options)
      const progress = index.state === 'building' && (await store.get(layout.progress(index.name), options))
      const isKept = index.state !== 'dropping'
      const unindexedRows = isKept ? await countUnindexed(layout, index.name, call) : 0
      const duplicates =
        isKept && index.unique
          ? await new Duplicates({ context, layout, where }, index, call).list({ readOnly: true })
          : []
      listed.push({
        keyspace,
        ...index,
        ...(progress && { scannedRows: progressOf(progress).rows }),
        ...(unindexedRows > 0 && { unindexedRows }),
        ...(duplicates.length > 0 && { duplicates }),
      })
    }
  }
  return listed
}

/**
 * Counts the rows that are not indexed yet. A row may be flagged by both a change mark and a pending entry, and is
 * counted once.
 */
async function countUnindexed(layout: IndexLayout, index: string, call: IndexCall): Promise<number> {
  const keys = new Set<string>()
  for (const prefix of [layout.mark(''), layout.entry(slotOf(index, PENDING))]) {
    for (const { key } of await call.range(prefixRange(prefix), { limit: UNINDEXED_ROWS_MAX }))
      keys.add(restOf(key, prefix))
  }
  return Math.min(keys.size, UNINDEXED_ROWS_MAX)
}
