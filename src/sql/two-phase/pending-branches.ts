import { hasCode } from '../../blocks/core/classify-error.ts'
import { type OnMalformed, rethrow } from '../../blocks/core/rows/parse-row.ts'
import { text } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { JoinableDatabase } from '../../ports/sql/sql-database.ts'
import {
  coordinatorKey,
  coordinatorOf,
  decisionKey,
  decisions,
  encodeDecision,
  inheritedNames,
  STORE_ID_KEY,
  tryDecodeDecision,
} from './decision-rows.ts'

/**
 * How long the decision row of a finished transaction is kept, for a coordinator that is unsure whether its commit
 * decision was written. That coordinator trusts a missing row to mean "not committed" only for half this time after its
 * write. Later, the row might have expired.
 */
export const DONE_TTL_MS = 60 * 60_000
const CONCURRENCY = 16

type Databases = ReadonlyMap<string, JoinableDatabase>

/** The id under which a database knows its branch of a transaction. */
export const branchId = (id: string, database: string): string => `${id}/${database}`

/**
 * Called with each error from a database during commit, rollback or recovery. Work on the other databases continues.
 */
export type OnDatabaseError = (database: string, error: unknown) => void

/** Commits or rolls back the branch in every database, and returns whether all of them succeeded. */
export async function finishAll(
  databases: Databases,
  { id, action }: { readonly id: string; readonly action: 'commit' | 'rollback' },
  onError: OnDatabaseError,
): Promise<boolean> {
  const ended = await Promise.all(
    [...databases].map(async ([name, { branches }]) => {
      try {
        await branches.finish(branchId(id, name), action)
        return true
      } catch (error) {
        onError(name, error)
        return false
      }
    }),
  )
  return !ended.includes(false)
}

export interface FinishOptions extends CallOptions {
  /** Whether to commit or roll back a decided transaction in this recovery pass. By default, all of them are. */
  readonly isDue?: (id: string) => boolean
  /**
   * For a store that was restored from a backup: the id of the original store. If set, the original's transactions are
   * recovered instead of this store's own.
   */
  readonly inherited?: string | undefined
  readonly onError: OnDatabaseError
  readonly onMalformed: OnMalformed
}

/**
 * Runs one round of recovery in the reachable databases: applies the recorded decisions, and rolls back prepared
 * branches that can no longer be committed. Any number of processes may run it concurrently, because the rows in the
 * store determine every outcome.
 */
export async function finishPending(
  store: KeyValueStore,
  databases: Databases,
  { isDue = () => true, inherited, onError, onMalformed, ...options }: FinishOptions,
): Promise<void> {
  const storeId = inherited ?? (await readStoreId(store, options))
  if (storeId === undefined) return
  const reachable = new Map(databases)
  // Roll back abandoned transactions first, because they still hold row locks. Transactions with a stored decision are
  // less urgent, since most have already finished in every database.
  await Promise.all(
    [...databases].map(async ([name, database]) => {
      const prepared = () =>
        database.branches.prepared(`${storeId}-`).catch((error: unknown) => {
          // Skip the failed database for the rest of this recovery pass, to avoid waiting for a timeout on every
          // transaction.
          reachable.delete(name)
          onError(name, error)
          return []
        })
      const abandoned = await findAbandoned(store, name, { prepared, options, onMalformed })
      await forEachConcurrently(abandoned.values(), (id) =>
        finishAll(new Map([[name, database]]), { id, action: 'rollback' }, onError),
      )
    }),
  )
  await forEachConcurrently(
    decisions(store, options, onMalformed)[Symbol.asyncIterator](),
    async ({ id, version, decision }) => {
      const { state } = decision
      if (state === 'open' || !decision.databases.every((name) => databases.has(name))) return
      if (!id.startsWith(`${storeId}-`) || !isDue(id)) return
      const action = state === 'commit' ? 'commit' : 'rollback'
      if (!(await finishAll(reachable, { id, action }, onError)) || reachable.size < databases.size) return
      const done = encodeDecision({ ...decision, state: state === 'commit' ? 'done' : 'undone' })
      await store
        .put(decisionKey(id), done, { ifVersion: version, ttlMs: DONE_TTL_MS })
        .catch((error: unknown) => {
          // Ignore a failed version check: the coordinator has finished the transaction itself and deleted the decision
          // row.
          if (!hasCode(error, 'comparison-failed')) throw error
        })
    },
  )
}

async function readStoreId(store: KeyValueStore, options: CallOptions): Promise<string | undefined> {
  const storeId = await store.get(STORE_ID_KEY, options)
  return storeId.exists ? text(storeId.value) : undefined
}

/**
 * Calls `work` for several items at a time, so that one slow transaction does not delay unlocking the rows of the
 * others.
 */
async function forEachConcurrently<Item>(
  items: Iterator<Item> | AsyncIterator<Item>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const errors: unknown[] = []
  const drain = async (): Promise<void> => {
    for (let next = await items.next(); !next.done; next = await items.next()) {
      await work(next.value).catch((error: unknown) => errors.push(error))
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, drain))
  if (errors.length > 0) throw errors[0]
}

/** Lists the prepared branches that can no longer be committed, because their coordinator crashed or aborted them. */
export async function listAbandoned(
  store: KeyValueStore,
  databases: Databases,
  options?: CallOptions,
  onMalformed: OnMalformed = rethrow,
): Promise<readonly { readonly id: string; readonly database: string }[]> {
  const storeId = await store.get(STORE_ID_KEY, options)
  if (!storeId.exists) return []
  const found: { readonly id: string; readonly database: string }[] = []
  for (const [database, { branches }] of databases) {
    const prepared = () => branches.prepared(`${text(storeId.value)}-`)
    const abandoned = await findAbandoned(store, database, { prepared, options, onMalformed })
    for (const id of abandoned) found.push({ id, database })
  }
  return found
}

interface Lookup {
  readonly options: CallOptions | undefined
  readonly onMalformed: OnMalformed
}

async function findAbandoned(
  store: KeyValueStore,
  database: string,
  { prepared, ...lookup }: Lookup & { readonly prepared: () => Promise<readonly string[]> },
): Promise<string[]> {
  const suffix = branchId('', database)
  const ids = (await prepared())
    .filter((branch) => branch.endsWith(suffix))
    .map((branch) => branch.slice(0, -suffix.length))
  const abandoned: string[] = []
  while (ids.length > 0)
    abandoned.push(...(await filterAbandoned(store, ids.splice(0, limits.commitOperationsMax / 2), lookup)))
  // Keep only the transactions that are still prepared. A transaction that finished normally in the meantime has had
  // its decision row deleted, so it would otherwise look abandoned.
  const stillPrepared = new Set(abandoned.length === 0 ? [] : await prepared())
  return abandoned.filter((id) => stillPrepared.has(branchId(id, database)))
}

/**
 * Selects the transactions that can no longer commit, by reading their decision rows and their coordinators' leased
 * rows from one snapshot. A coordinator whose row is gone can no longer write a decision.
 */
async function filterAbandoned(
  store: KeyValueStore,
  ids: readonly string[],
  { options, onMalformed }: Lookup,
): Promise<string[]> {
  const coordinators = [...new Set(ids.map(coordinatorOf))]
  const rows = await getMany(store, [...ids.map(decisionKey), ...coordinators.map(coordinatorKey)], options)
  return ids.filter((id, i) => {
    const [coordinator, row] = [rows[ids.length + coordinators.indexOf(coordinatorOf(id))]!, rows[i]!]
    if (!row.exists) return !coordinator.exists
    const state = tryDecodeDecision(id, row.value, onMalformed)?.state
    return state === 'abort' || state === 'undone'
  })
}

/** On a store that was restored from backups, runs one recovery pass for the transactions of each original store. */
export async function finishInherited(
  store: KeyValueStore,
  databases: Databases,
  options: FinishOptions,
): Promise<void> {
  const { timeoutMs } = options
  for (const inherited of await inheritedNames(store, { timeoutMs }))
    await finishPending(store, databases, { ...options, inherited })
}
