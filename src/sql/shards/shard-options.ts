// Apart from what uses pg, so that nobody needs the types of that for a type of these.

import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

export interface MergeOptions {
  /** Columns of the result, each with its direction: `'created_at desc, id'`. Each shard must give its rows in this order. */
  readonly orderBy?: string
  readonly limit?: number
  /** Makes one row of those that are equal in all other columns: how each of these columns is put together. */
  readonly combine?: Readonly<Record<string, 'sum' | 'min' | 'max'>>
}

/** By which column each table is spread; `null` for one that stands whole on every shard. On MariaDB, referenced tables come first. */
export type ShardTables = Readonly<Record<string, string | null>>

const names: Names<MergeOptions> = { orderBy: true, limit: true, combine: true }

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

/** A table that is forgotten would leave its rows behind. */
export function checkTablesNamed(tables: ShardTables, found: readonly string[]): void {
  const forgotten = found.filter((name) => !(name in tables))
  const missing = Object.keys(tables).filter((name) => !found.includes(name))
  if (forgotten.length + missing.length > 0) {
    const words = [
      forgotten.length > 0 &&
        `tables does not say by which column ${forgotten.join(' and ')} is spread (null if it is not)`,
      missing.length > 0 && `there is no table ${missing.join(' or ')}`,
    ]
    throw new DureError('invalid', words.filter(Boolean).join('; '))
  }
}
