import { hasCode } from '../../blocks/core/classify-error.ts'
import { type OnMalformed, rethrow } from '../../blocks/core/rows/parse-row.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { DatabaseIdentity, JoinableDatabase, MissingBranch } from '../../ports/sql/sql-database.ts'
import {
  coordinatorKey,
  coordinatorOf,
  type Decision,
  decisionKey,
  decisions,
  encodeDecision,
  inheritedNames,
  STORE_ID_KEY,
  tryDecodeDecision,
  type UnfinishedDecision,
} from './decision-rows.ts'

/**
 * How long the decision row of a finished transaction is kept, for a coordinator that is unsure whether its commit
 * decision was written. That coordinator trusts a missing row to mean "not committed" only for half this time after its
 * write. Later, the row might have expired.
 */
export const DONE_TTL_MS = 60 * 60_000
/**
 * How long a commit decision is kept if its branch may remain on another server. A clone at the address of its original
 * looks like a failover, and the original's branch would be rolled back without the decision.
 */
const MAY_REMAIN_TTL_MS = 30 * 24 * 60 * 60_000
const CONCURRENCY = 16

type Databases = ReadonlyMap<string, JoinableDatabase>

/** The id under which a database knows its branch of a transaction. */
export const branchId = (id: string, database: string): string => `${id}/${database}`

/**
 * Called with each error from a database during commit, rollback or recovery. Work on the other databases continues.
 */
export type OnDatabaseError = (database: string, error: unknown) => void

const transactionOf = (branch: string): string => branch.split('/')[0]!

export function missingBranchError(id: string, database: string, missing: MissingBranch): DureError {
  const found = `the transaction ${id} was decided to commit, but its branch in ${database}`
  const message =
    missing === 'vanished'
      ? `${found} was rolled back by an administrator or lost in a failover: repair the data, then run dure database pending --forget ${id}`
      : `${found} is gone, and the server cannot confirm that it committed: if there was a failover or a manual rollback, check the data`
  return new DureError(missing === 'vanished' ? 'corrupt' : 'unavailable', message, { outcome: 'unknown' })
}

/** Commits or rolls back a branch. Returns why a branch to commit was missing. */
export async function finishBranch(
  { branches }: JoinableDatabase,
  branch: string,
  action: 'commit' | 'rollback',
  receipt?: string,
): Promise<MissingBranch | undefined> {
  let missing: MissingBranch | undefined
  await branches.finish(
    branch,
    action,
    action === 'commit' ? { receipt, onMissing: (why) => (missing = why) } : undefined,
  )
  return missing
}

/** A database that has responded in this recovery pass. */
interface Reachable {
  readonly database: JoinableDatabase
  readonly prepared: ReadonlySet<string>
  identity?: Promise<DatabaseIdentity> | undefined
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
  /** Called for a missing branch that may have been committed. By default `onError` is. */
  readonly onUnconfirmed?: OnDatabaseError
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
  { isDue = () => true, inherited, onError, onUnconfirmed = onError, onMalformed, ...options }: FinishOptions,
): Promise<void> {
  const storeId = inherited ?? (await readStoreId(store, options))
  if (storeId === undefined) return
  const reachable = new Map<string, Reachable>()
  // Roll back abandoned transactions first, because they still hold row locks. Transactions with a stored decision are
  // less urgent, since most have already finished in every database.
  await Promise.all(
    [...databases].map(async ([name, database]) => {
      const prepared = async (): Promise<readonly string[]> => {
        try {
          const branches = await database.branches.prepared(`${storeId}-`)
          reachable.set(name, { database, prepared: new Set(branches) })
          return branches
        } catch (error) {
          // Skip the failed database for the rest of this recovery pass, to avoid waiting for a timeout on every
          // transaction.
          reachable.delete(name)
          onError(name, error)
          return []
        }
      }
      const abandoned = await findAbandoned(store, { prepared, options, onMalformed })
      await forEachConcurrently(abandoned.values(), ({ branch, action }) =>
        database.branches.finish(branch, action).catch((error: unknown) => onError(name, error)),
      )
    }),
  )
  const mayRemain = new Set<string>()
  /** For each branch that this pass has finished, whether its server confirmed that. */
  const isConfirmed = new Map<string, boolean>()
  const finish = async (id: string, decision: UnfinishedDecision, name: string): Promise<string[]> => {
    const branch = branchId(id, name)
    const holder = [...reachable.values()].find(({ prepared }) => prepared.has(branch))
    if (holder === undefined && decision.finished?.includes(name)) return [name]
    try {
      const { identity, receipt } = decision.branches?.[name] ?? {}
      // Only its name locates a branch without an identity, such as one that an earlier release has recorded.
      const isNamed = identity === undefined && decision.databases.every((each) => databases.has(each))
      const named = reachable.get(name)
      const candidates = [...(named ? [named] : []), ...reachable.values()]
      const found = holder ?? (isNamed ? named : identity && (await locate(candidates, identity)))
      if (found === undefined) return []
      const action = decision.state === 'commit' ? 'commit' : 'rollback'
      const missing = await finishBranch(found.database, branch, action, receipt)
      if (action === 'commit' && identity && (await identityOf(found))?.instance !== identity.instance)
        mayRemain.add(id)
      if (missing === 'vanished') throw missingBranchError(id, name, missing)
      // The branch was prepared a moment ago. Let the process that has just committed it record that.
      if (missing !== undefined && holder !== undefined) return []
      isConfirmed.set(branch, missing === undefined)
      return [name]
    } catch (error) {
      onError(name, error)
      return []
    }
  }
  await forEachConcurrently(
    decisions(store, options, onMalformed)[Symbol.asyncIterator](),
    async ({ id, version, decision }) => {
      const { state, databases: names } = decision
      if (state === 'open' || !id.startsWith(`${storeId}-`) || !isDue(id)) return
      const finished = (await Promise.all(names.map((name) => finish(id, decision, name)))).flat()
      const unconfirmed = finished.filter((name) => isConfirmed.get(branchId(id, name)) === false)
      const confirmed = finished.filter((name) => isConfirmed.get(branchId(id, name)) === true)
      const report = (): void => {
        for (const name of unconfirmed) onUnconfirmed(name, missingBranchError(id, name, 'unconfirmed'))
      }
      const progress = { finished, confirmed, mayRemain: mayRemain.has(id) }
      const isRecorded = await putProgress(store, { id, version, decision }, progress).catch(
        (error: unknown) => {
          // The write may have taken effect, and then no later pass would report these branches.
          report()
          throw error
        },
      )
      // If the row has changed, another process has reported the missing branches, or has committed them itself.
      if (isRecorded) report()
      else await recordProgress(store, id, { ...progress, finished: confirmed })
    },
  )
}

/** The branches of a decided transaction that one process has finished. */
type Progress = Pick<Decision, 'mayRemain'> & Required<Pick<Decision, 'finished' | 'confirmed'>>

interface DecisionRow {
  readonly id: string
  readonly version: Version
  readonly decision: Decision
}

/** Adds finished branches to a decision row, if it is still pending, so that recovery does not take them for missing. */
export async function recordProgress(store: KeyValueStore, id: string, progress: Progress): Promise<void> {
  while (progress.finished.length > 0) {
    const { value, version } = await store.get(decisionKey(id))
    const decision = value && tryDecodeDecision(id, value, rethrow)
    if (decision?.state !== 'commit' && decision?.state !== 'abort') return
    if (await putProgress(store, { id, version, decision }, progress)) return
  }
}

/** Returns false if another process has changed the row meanwhile. */
async function putProgress(
  store: KeyValueStore,
  { id, version, decision }: DecisionRow,
  progress: Progress,
): Promise<boolean> {
  const finished = [...new Set([...(decision.finished ?? []), ...progress.finished])]
  const isOver = finished.length === decision.databases.length
  if (!isOver && finished.length === (decision.finished?.length ?? 0)) return true
  const endState = decision.state === 'commit' ? 'done' : 'undone'
  const confirmed = [...new Set([...(decision.confirmed ?? []), ...progress.confirmed])]
  const mayRemain = decision.mayRemain || progress.mayRemain
  const row = encodeDecision({
    ...decision,
    finished,
    confirmed,
    mayRemain,
    state: isOver ? endState : decision.state,
  })
  const ttlMs = mayRemain ? MAY_REMAIN_TTL_MS : DONE_TTL_MS
  try {
    await store.put(decisionKey(id), row, { ifVersion: version, ...(isOver && { ttlMs }) })
    return true
  } catch (error) {
    if (hasCode(error, 'comparison-failed')) return false
    throw error
  }
}

function identityOf(reachable: Reachable): Reachable['identity'] {
  reachable.identity ??= reachable.database.branches.identity?.()
  return reachable.identity
}

/** Finds the database that had a branch: the server that prepared it, or else its successor at the same address. */
async function locate(
  candidates: readonly Reachable[],
  identity: DatabaseIdentity,
): Promise<Reachable | undefined> {
  for (const field of ['instance', 'location'] as const)
    for (const each of candidates) if ((await identityOf(each))?.[field] === identity[field]) return each
  return undefined
}

/**
 * Stops reporting a decided transaction whose branch recovery cannot find. The decision stays for `DONE_TTL_MS`, and
 * applies to a branch that turns up in that time.
 */
export async function forgetPending(store: KeyValueStore, id: string, options: CallOptions): Promise<void> {
  const { value, version } = await store.get(decisionKey(id), options)
  const decision = value && tryDecodeDecision(id, value, rethrow)
  if (decision?.state !== 'commit' && decision?.state !== 'abort')
    throw new DureError(
      'invalid',
      `no decided transaction ${id} is pending: list them with dure database pending`,
    )
  const row = encodeDecision({ ...decision, state: decision.state === 'commit' ? 'done' : 'undone' })
  await store.put(decisionKey(id), row, { ...options, ifVersion: version, ttlMs: DONE_TTL_MS })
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

/** A prepared branch that neither a coordinator nor a pending commit decision will finish. */
interface Abandoned {
  readonly id: string
  readonly branch: string
  readonly action: 'commit' | 'rollback'
}

export async function listAbandoned(
  store: KeyValueStore,
  databases: Databases,
  options?: CallOptions,
  onMalformed: OnMalformed = rethrow,
): Promise<readonly (Abandoned & { readonly database: string })[]> {
  const storeId = await store.get(STORE_ID_KEY, options)
  if (!storeId.exists) return []
  const found: (Abandoned & { readonly database: string })[] = []
  for (const [database, { branches }] of databases) {
    const prepared = () => branches.prepared(`${text(storeId.value)}-`)
    // The databases of one MariaDB server list the same branches.
    for (const each of await findAbandoned(store, { prepared, options, onMalformed }))
      if (!found.some(({ branch }) => branch === each.branch)) found.push({ ...each, database })
  }
  return found
}

interface Lookup {
  readonly options: CallOptions | undefined
  readonly onMalformed: OnMalformed
}

async function findAbandoned(
  store: KeyValueStore,
  { prepared, ...lookup }: Lookup & { readonly prepared: () => Promise<readonly string[]> },
): Promise<Abandoned[]> {
  const branches = [...(await prepared())]
  const abandoned: Abandoned[] = []
  while (branches.length > 0)
    abandoned.push(
      ...(await filterAbandoned(store, branches.splice(0, limits.commitOperationsMax / 2), lookup)),
    )
  // Keep only the transactions that are still prepared. A transaction that finished normally in the meantime has had
  // its decision row deleted, so it would otherwise look abandoned.
  const stillPrepared = new Set(abandoned.length === 0 ? [] : await prepared())
  return abandoned.filter(({ branch }) => stillPrepared.has(branch))
}

/**
 * Selects the abandoned branches, by reading their decision rows and their coordinators' leased
 * rows from one snapshot. A coordinator whose row is gone can no longer write a decision.
 */
async function filterAbandoned(
  store: KeyValueStore,
  branches: readonly string[],
  { options, onMalformed }: Lookup,
): Promise<Abandoned[]> {
  const ids = branches.map(transactionOf)
  const coordinators = [...new Set(ids.map(coordinatorOf))]
  const rows = await getMany(store, [...ids.map(decisionKey), ...coordinators.map(coordinatorKey)], options)
  return ids.flatMap((id, i): Abandoned[] => {
    const branch = branches[i]!
    const [coordinator, row] = [rows[ids.length + coordinators.indexOf(coordinatorOf(id))]!, rows[i]!]
    if (!row.exists) return coordinator.exists ? [] : [{ id, branch, action: 'rollback' }]
    const state = tryDecodeDecision(id, row.value, onMalformed)?.state
    // Without identities, a transaction is marked as done once any databases with the same names lack its branches.
    if (state === 'done') return [{ id, branch, action: 'commit' }]
    return state === 'abort' || state === 'undone' ? [{ id, branch, action: 'rollback' }] : []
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
