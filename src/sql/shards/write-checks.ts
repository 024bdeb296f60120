import { setTimeout as sleep } from 'node:timers/promises'
import { errorText } from '../../blocks/core/error-text.ts'
import { DureError } from '../../foundation/errors.ts'
import type { ShardMap } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

/** How long a change of a table waits for its lock. The application's statements queue behind it meanwhile. */
export const TABLE_LOCK_SECONDS_MAX = 1
const LOCK_ATTEMPTS = 5
const LOCK_PAUSE_MS = 1_000

/** The statements that give one table the write check that its declaration calls for. */
export interface CheckChange {
  readonly table: string
  readonly statements: readonly string[]
}

/** Installs the checks by which a shard refuses a row of another shard, and a reference table refuses `on(id)`. */
export interface WriteChecks {
  /** Returns what a shard lacks, and changes nothing. Throws if the user lacks a privilege for those changes. */
  readonly plan: (shard: string, tables: ShardTables) => Promise<readonly CheckChange[]>
  readonly apply: (shard: string, change: CheckChange) => Promise<void>
  readonly isLockTimeout: (error: unknown) => boolean
}

/** The changes that each shard needs. */
export type CheckPlans = ReadonlyMap<string, readonly CheckChange[]>

/** Plans the changes of all shards first, so that none changes if one refuses. */
export async function planWriteChecks(
  shards: readonly string[],
  checks: WriteChecks,
  tables: ShardTables,
): Promise<CheckPlans> {
  const plans = new Map<string, readonly CheckChange[]>()
  for (const shard of shards)
    plans.set(shard, await retryWhileLocked(checks, `a table on ${shard}`, () => checks.plan(shard, tables)))
  return plans
}

export async function installWriteChecks(checks: WriteChecks, plans: CheckPlans): Promise<void> {
  for (const [shard, changes] of plans)
    for (const change of changes)
      await retryWhileLocked(checks, `${change.table} on ${shard}`, () => checks.apply(shard, change))
}

/** Omits the tables that lack their check on a shard in use, where they may have received misplaced rows. */
export function withoutUnchecked(tables: ShardTables, plans: CheckPlans, map: ShardMap): ShardTables {
  const unchecked = [...plans].flatMap(([shard, changes]) => (map.changedAt[shard] ? changes : []))
  return Object.fromEntries(
    Object.entries(tables).filter(([name]) => !unchecked.some(({ table }) => table === name)),
  )
}

async function retryWhileLocked<Result>(
  { isLockTimeout }: WriteChecks,
  what: string,
  run: () => Promise<Result>,
): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await run()
    } catch (error) {
      if (!isLockTimeout(error)) throw error
      if (attempt === LOCK_ATTEMPTS) refuseBusy(what, error)
      await sleep(LOCK_PAUSE_MS)
    }
  }
}

function refuseBusy(what: string, cause: unknown): never {
  throw new DureError(
    'unavailable',
    `rebalance needs a brief lock of ${what} to install its write check, but a long transaction uses the table (${errorText(cause)}): call rebalance again when that has ended`,
    { retryable: true, cause },
  )
}

/** Otherwise a declaration that is older than a column's new name would remove the table's check. */
export function refuseMissingKey(shard: string, table: string, key: string): never {
  throw new DureError('invalid', `${table} has no column ${key} on ${shard}: name the column with the id`)
}

export function refusePrivileges(shard: string, found: string, advice: string): never {
  throw new DureError(
    'invalid',
    `rebalance can't install the check that keeps misplaced rows out of ${shard}, because ${found}: ${advice}`,
  )
}

/**
 * The value by which a transaction of `on(id)` identifies itself to the write checks. A row with that id needs no
 * hashing, because its slot is locked already. An id that would need escaping is left out, so its rows are hashed.
 */
export const markOf = (id: string): string => (/^[\w.:@-]{0,64}$/.test(id) ? `=${id}` : 'other')
