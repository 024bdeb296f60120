import type { BlockContext } from '../../blocks/core/block-context.ts'
import { text } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { JoinableDatabase } from '../../ports/sql/sql-database.ts'
import { decisions, ID_PREFIX, inheritedNames, STORE_ID_KEY } from './decision-rows.ts'
import { branchId, type FinishOptions, listAbandoned } from './pending-branches.ts'

/** A two-phase transaction that has not yet been committed or rolled back in all of its databases. */
export interface PendingTransaction {
  readonly id: string
  readonly state: 'open' | 'commit' | 'abort' | 'undecided' | 'other-store' | 'restored'
  readonly databases: readonly string[]
  readonly atMs?: number
}

/**
 * Lists the unfinished two-phase transactions: those with a decision row in the store, and those that are prepared in
 * `databases` but have no such row.
 */
export async function listPending(
  { store, runtime }: BlockContext,
  databases: ReadonlyMap<string, JoinableDatabase>,
  { timeoutMs, onMalformed }: Pick<FinishOptions, 'timeoutMs' | 'onMalformed'>,
): Promise<readonly PendingTransaction[]> {
  const all: PendingTransaction[] = []
  const describeBranch = async (database: string, branch: string) => {
    const forMs = await databases.get(database)!.branches.preparedForMs?.(branch)
    return { databases: [database], ...(forMs !== undefined && { atMs: runtime.clock.wallMs() - forMs }) }
  }
  for await (const { id, decision } of decisions(store, { timeoutMs }, onMalformed))
    all.push({ id, state: decision.state, databases: decision.databases, atMs: decision.atMs })
  for (const { id, database, branch, action } of await listAbandoned(
    store,
    databases,
    { timeoutMs },
    onMalformed,
  )) {
    const state = action === 'commit' ? 'commit' : 'undecided'
    all.push({ id, state, ...(await describeBranch(database, branch)) })
  }
  const own = await store.get(STORE_ID_KEY, { timeoutMs })
  const inherited = await inheritedNames(store, { timeoutMs })
  const decided = new Set(all.filter(({ state }) => state !== 'open').map(({ id }) => branchId(id, '')))
  for (const [name, { branches }] of databases) {
    for (const branch of await branches.prepared(ID_PREFIX)) {
      if (own.exists && branch.startsWith(`${text(own.value)}-`)) continue
      if (decided.has(branch.slice(0, -name.length))) continue
      const state = inherited.some((store) => branch.startsWith(`${store}-`)) ? 'restored' : 'other-store'
      all.push({ id: branch, state, ...(await describeBranch(name, branch)) })
    }
  }
  return all
}

/** The time of the oldest unfinished transaction, or undefined if there is none. */
export async function oldestPendingAtMs(
  store: KeyValueStore,
  options: ReadOptions,
): Promise<number | undefined> {
  let oldestMs: number | undefined
  for await (const { decision } of decisions(store, options))
    oldestMs = Math.min(oldestMs ?? decision.atMs, decision.atMs)
  return oldestMs
}
