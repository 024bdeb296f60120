import { DureError } from '../../foundation/errors.ts'
import type { SlotMove } from './shard-map.ts'

/**
 * A summary of a set of rows, for verifying a move between shards: their number, and the sum of the first 60 bits of
 * each row's hash, in decimal. A sum ignores row order and detects duplicates.
 */
export interface Digest {
  readonly count: number
  readonly checksum: string
}

/** The row count and checksum of each table, by table name. */
export type Digests = Readonly<Record<string, Digest>>

/**
 * The record of a move that the source shard commits together with the deletion of the moved rows, so that any process
 * can verify and recover the move later.
 */
export interface Departure {
  readonly version: number
  readonly to: string
  readonly slots: readonly number[]
  readonly digests: Digests
}

export const NO_ROWS: Digest = { count: 0, checksum: '0' }

export const addDigests = (one: Digest, other: Digest): Digest => ({
  count: one.count + other.count,
  checksum: String(BigInt(one.checksum) + BigInt(other.checksum)),
})

export const isSameDigest = (one: Digest, other: Digest): boolean =>
  one.count === other.count && one.checksum === other.checksum

/** Throws unless the tables of `shard` have gained exactly the expected rows. */
export function verifyArrival(shard: string, expected: Digests, before: Digests, after: Digests): void {
  for (const [table, digest] of Object.entries(expected)) {
    const [had, has] = [before[table] ?? NO_ROWS, after[table] ?? NO_ROWS]
    if (isSameDigest(addDigests(had, digest), has)) continue
    const gained = has.count - had.count
    const found = gained === digest.count ? 'their checksum differs' : `the table gained ${gained}`
    throw new DureError(
      'invalid',
      `${digest.count} rows of ${table} were copied to ${shard}, but ${found}: look for triggers and column definitions that change rows`,
    )
  }
}

/** Throws unless every row in the staging table belongs to a table that is listed as sharded. */
export function checkStagedTables(staged: readonly string[], sharded: readonly { name: string }[]): void {
  const missing = staged.find((table) => !sharded.some(({ name }) => name === table))
  if (missing === undefined) return
  throw new DureError(
    'invalid',
    `an interrupted move holds rows of ${missing}: name its shard key column in tables`,
  )
}

/**
 * Converts a constraint or data type error from inserting moved rows to an `invalid` error with advice, because a retry
 * would fail in the same way. Other errors are returned unchanged.
 */
export function explainRejection(error: unknown, sqlState: unknown, table: string, shard: string): unknown {
  if (!/^2[23]/.test(String(sqlState))) return error
  const { message, detail } = error as Error & { readonly detail?: string }
  // For a unique or a foreign key, the detail names the key. For other constraints it quotes the whole row.
  const key = detail && /^2350[35]$/.test(String(sqlState)) ? ` (${detail})` : ''
  return new DureError(
    'invalid',
    `${shard} rejects rows of ${table}: ${message}${key}. Make keys unique across shards, and give every shard the same constraints and referenced rows; then call rebalance again`,
    { cause: error },
  )
}

export function refuseUnowned({ from, to }: SlotMove): never {
  throw new DureError(
    'invalid',
    `rows can't move from ${from} to ${to}, because the shards do not own the slots that the map assigns to them: check the addresses, and call rebalance again`,
  )
}

export function refuseChangedRows(table: string, { from }: SlotMove): never {
  throw new DureError(
    'unavailable',
    `the rows deleted from ${table} on ${from} differ from those that were copied, so the move was rolled back: write rows through on(id) with their own id only, look for triggers that prevent a delete, and call rebalance again`,
    { retryable: true },
  )
}

export function refuseSplitReference(child: string, parent: string, { from, to }: SlotMove): never {
  throw new DureError(
    'invalid',
    `rows of ${child} would stay on ${from}, but refer to rows of ${parent} that move to ${to}: give each the id of the row that it refers to, or drop the foreign key`,
  )
}

/** Throws the error for an interrupted move whose rows neither the source nor the target shard accepts. */
export function refuseRecovery({ from, to }: SlotMove, returning: unknown, forwarding: unknown): never {
  throw new DureError(
    'invalid',
    `the rows of an interrupted move are staged on ${to}, and neither shard accepts them. Remove one of the two causes, and call rebalance again.\n${from}: ${(returning as Error).message}\n${to}: ${(forwarding as Error).message}`,
    { cause: returning },
  )
}

/** Throws if `problems` is not empty. Each entry names a table whose rows cannot be moved safely, and a remedy. */
export function refuseSchema(shard: string, problems: readonly string[]): void {
  if (problems.length === 0) return
  throw new DureError('invalid', `rebalance can't move the tables of ${shard}:\n- ${problems.join('\n- ')}`)
}

export const unmovedReference = (child: string, parent: string, constraint: string): string =>
  `${child} does not move, but its foreign key ${constraint} refers to ${parent}, which does: shard ${child} by the same id, or drop the foreign key`

export function checkSameColumns(table: string, { from, to }: SlotMove, here: string, there: string): void {
  if (here === there) return
  throw new DureError(
    'invalid',
    `${table} has different columns on the two shards: (${here}) on ${from}, (${there}) on ${to}. Give them the same names, types and order`,
  )
}
