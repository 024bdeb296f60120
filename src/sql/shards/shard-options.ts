// These option types have their own file so that importing them does not require the types of `pg`.

import { checkNames, checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

export interface MergeOptions {
  /**
   * Result columns with their directions, such as `'created_at desc, id'`. Each shard must return its rows in this
   * order. A column may also be spelled in camelCase, if a library renames it so.
   */
  readonly orderBy?: string
  /** Maximum number of rows in the merged result. */
  readonly limit?: number
  /**
   * Maps each aggregate column to the function that merges the shards' values, such as `{ total: 'sum' }`. Rows are
   * grouped by all other columns.
   */
  readonly combine?: Readonly<Record<string, 'sum' | 'min' | 'max'>>
}

/** The shard key column of each table, or `null` for a table that every shard holds in full. */
export type ShardTables = Readonly<Record<string, string | null>>

export interface ShardRebalanceOptions {
  /** Shards to drain. If the call succeeds, they have no rows of sharded tables, and can be removed. */
  readonly without?: readonly string[]
  /**
   * `'move'` scans every sharded table, and moves rows that are on the wrong shard to the shard that owns their id.
   * Without it, `rebalance` refuses such rows.
   */
  readonly misplaced?: 'move'
}

export function checkRebalanceOptions(options: ShardRebalanceOptions): void {
  checkOptions('rebalance', options, { without: 'object', misplaced: 'string' })
  const { without = [], misplaced } = options
  if (!Array.isArray(without))
    refuseArgument(`without is ${described(without)}`, 'pass an array of shard names')
  if (misplaced !== undefined && misplaced !== 'move')
    refuseArgument(`misplaced is ${described(misplaced)}`, "pass 'move', or omit it")
}

const names: Names<MergeOptions> = { orderBy: 'string', limit: true, combine: 'object' }

export function checkMergeOptions(options: MergeOptions): void {
  checkNames('the options of search', options, names)
  const { limit } = options
  if (limit !== undefined && !(Number.isInteger(limit) && limit >= 0)) {
    refuseArgument(`limit is ${described(limit)}`, 'give a whole number, 0 or more')
  }
}

export function checkShards(shards: unknown, scheme: string): void {
  if (typeof shards === 'object' && shards !== null && Object.keys(shards).length > 0) return
  refuseArgument(
    `shards is ${described(shards)}`,
    `give each a name: { a: '${scheme}://…', b: '${scheme}://…' }`,
  )
}

/**
 * Throws unless `tables` lists every table in the database, because a move would leave a forgotten table's rows behind.
 */
export function checkTablesNamed(tables: ShardTables, found: readonly string[]): void {
  const forgotten = found.filter((name) => !(name in tables))
  const missing = Object.keys(tables).filter((name) => !found.includes(name))
  if (forgotten.length + missing.length > 0) {
    const words = [
      forgotten.length > 0 &&
        `tables does not name the shard key column of ${forgotten.join(' and ')} (null if it is not sharded)`,
      missing.length > 0 && `there is no table ${missing.join(' or ')}`,
    ]
    throw new DureError('invalid', words.filter(Boolean).join('; '))
  }
}
