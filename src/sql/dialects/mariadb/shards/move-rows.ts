import { createHash } from 'node:crypto'
import { DureError } from '../../../../foundation/errors.ts'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import {
  addDigests,
  checkStagedTables,
  type Digest,
  type Digests,
  explainRejection,
  isSameDigest,
  NO_ROWS,
  refuseChangedRows,
  refuseSplitReference,
  verifyArrival,
} from '../../../shards/verify-move.ts'
import type { Flavor } from '../flavor.ts'
import { advanceSequences } from './generated-columns.ts'
import { decodeJson } from './json-values.ts'
import { pagesOf } from './moving-pages.ts'
import {
  type ForeignKey,
  hexOf,
  quoted,
  type RunSql,
  readForeignKeys,
  type ShardedTable,
  type TextRows,
} from './sharded-tables.ts'
import { rowTaker } from './take-rows.ts'

const LENIENT_MODE = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'
export const STRICT_MODE = `STRICT_ALL_TABLES,${LENIENT_MODE}`

/** Rejections of a row that have the general SQLSTATE `HY000`. */
const REJECTIONS = ['ER_CHECK_CONSTRAINT_VIOLATED', 'ER_NO_PARTITION_FOR_GIVEN_VALUE']

const PART_BYTES = 256 * 1_024
const BATCH_BYTES = 8 * 1_024 * 1_024
const BATCH_ROWS_MAX = 20_000

type Tables = readonly ShardedTable[]

/**
 * Identifies a set of rows in the target shard's staging table. Each attempt to move rows between shards has its own
 * set.
 */
export interface StagedRows {
  readonly name: string
  parts: number
}

/**
 * Deletes the moving rows from the source shard without committing, and copies them into the target shard's staging
 * table. Returns the row count and checksum of each table.
 */
export async function stageAndDeleteRows(
  from: RunSql,
  to: RunSql,
  tables: Tables,
  copy: StagedRows,
  moving: MoveContext,
): Promise<Digests> {
  const findOrphaned = await watchOrphans(
    from,
    (await readForeignKeys(from, tables)).filter((reference) => !isWithinSlot(reference, tables)),
  )
  const digests: Record<string, Digest> = {}
  for (const table of tables) {
    digests[table.name] = NO_ROWS
    const takeRows = await rowTaker(from, table)
    for await (const rowsOf of pagesOf(from, table, moving.slots)) {
      const { digest, rowBytesMax } = await measure(from, table, rowsOf)
      // With a limit above the size of the table, MariaDB may scan it, and wait for the locks of rows that stay.
      const limit = Math.min(digest.count + 1, BATCH_ROWS_MAX, Math.ceil(BATCH_BYTES / rowBytesMax))
      let deleted = NO_ROWS
      for (let isLast = false; !isLast && deleted.count <= digest.count;) {
        const rows = (await takeRows(rowsOf, limit)) ?? refuseChangedRows(table.name, moving)
        isLast = rows.length < limit
        for (const part of partsOf(table, rows)) {
          deleted = addDigests(deleted, digestOfPart(part, from.flavor))
          await to(
            `insert into dure_shards_staged values ('${copy.name}', ${copy.parts++}, ${moving.version}, ${hexOf(table.name)}, '${part.replaceAll("'", "''")}')`,
          )
        }
      }
      if (!isSameDigest(deleted, digest)) refuseChangedRows(table.name, moving)
      digests[table.name] = addDigests(digests[table.name]!, digest)
    }
  }
  // Foreign key checks are off on the source, so that deletes do not cascade. Check here instead that the deletes have
  // orphaned no rows.
  const orphaned = await findOrphaned()
  if (orphaned !== undefined) refuseSplitReference(orphaned.child, orphaned.parent, moving)
  return digests
}

/** Whether a foreign key equates two integer shard keys, so that a move cannot separate its rows. */
function isWithinSlot({ child, parent, columns }: ForeignKey, tables: Tables): boolean {
  const isKey = (name: string, column: string) =>
    tables.some((table) => table.name === name && table.key === column && table.isKeyInteger)
  return columns.some(([own, other]) => isKey(child, own) && isKey(parent, other))
}

type FindOrphaned = () => Promise<ForeignKey | undefined>

/** Returns a function that finds a foreign key that more rows violate than now. */
async function watchOrphans(runSql: RunSql, references: readonly ForeignKey[]): Promise<FindOrphaned> {
  const before: number[] = []
  for (const reference of references) before.push(await countOrphans(runSql, reference))
  return async () => {
    for (const [i, reference] of references.entries())
      if ((await countOrphans(runSql, reference)) > before[i]!) return reference
    return undefined
  }
}

async function countOrphans(
  runSql: RunSql,
  { relations: [child, parent], columns }: ForeignKey,
): Promise<number> {
  const isSet = columns.map(([own]) => `child.${own} is not null`).join(' and ')
  const matches = columns.map(([own, other]) => `parent.${other} = child.${own}`).join(' and ')
  const [row] = await runSql(
    `select count(*) as count from ${child} child where ${isSet} and not exists (select 1 from ${parent} parent where ${matches})`,
  )
  return Number(row!.count)
}

async function measure(runSql: RunSql, { content }: ShardedTable, rowsOf: string) {
  const [row] = await runSql(
    `select count(*) as count, sum(cast(conv(left(${runSql.flavor.rowHash.sqlOf(content)}, 15), 16, 10) as unsigned)) as checksum, max(length(${content})) as bytes from ${rowsOf}`,
  )
  const digest: Digest = { count: Number(row!.count), checksum: row!.checksum ?? '0' }
  return { digest, rowBytesMax: Number(row!.bytes ?? BATCH_BYTES) }
}

async function digestsOf(runSql: RunSql, tables: Tables, slots: readonly number[]): Promise<Digests> {
  const digests: Record<string, Digest> = {}
  for (const table of tables) {
    let sum = NO_ROWS
    for await (const rowsOf of pagesOf(runSql, table, slots))
      sum = addDigests(sum, (await measure(runSql, table, rowsOf)).digest)
    digests[table.name] = sum
  }
  return digests
}

/**
 * Computes the row count and checksum of a list of `(…)` row literals, in the same way as the server does. Splitting at
 * parentheses is safe, because the values are only numbers, dates or hexadecimal.
 */
function digestOfPart(part: string, { rowHash }: Flavor): Digest {
  const rows = part.split(/(?<=\)),/)
  let sum = 0n
  for (const row of rows)
    sum += BigInt(`0x${createHash(rowHash.algorithm).update(row).digest('hex').slice(0, 15)}`)
  return { count: rows.length, checksum: String(sum) }
}

function* partsOf({ name }: ShardedTable, rows: TextRows): Iterable<string> {
  let part = ''
  for (const { dure_content: content } of rows) {
    if (typeof content !== 'string')
      throw new DureError(
        'invalid',
        `a row of ${name} is too large to move: raise max_allowed_packet to more than twice its size`,
      )
    if (part !== '' && part.length + content.length > PART_BYTES) {
      yield part
      part = ''
    }
    part += part === '' ? content : `,${content}`
  }
  if (part !== '') yield part
}

/**
 * An enum holds the empty error value where an invalid one was written without strict mode, and only that mode can
 * insert it again. The checksums reject any value that the lenient insert changes.
 */
async function insertRows(
  runSql: RunSql,
  { name, columns, hasEnum }: ShardedTable,
  rows: string,
): Promise<void> {
  const insert = `insert into ${quoted(name)} (${columns}) values ${rows}`
  await runSql(insert).catch(async (error) => {
    if (!(hasEnum && error.code === 'WARN_DATA_TRUNCATED')) throw error
    await runSql(`set session sql_mode = '${LENIENT_MODE}'`)
    await runSql(insert).finally(() => runSql(`set session sql_mode = '${STRICT_MODE}'`))
  })
}

export interface InsertOptions {
  /** Runs SQL on the target shard, whose staging table holds the rows. */
  readonly staging: RunSql
  readonly copy: StagedRows
  /** The expected row count and checksum of each table. If undefined, they are computed from the staged rows. */
  readonly digests: Digests | undefined
}

/**
 * Inserts the rows from the staging table into the application's tables on `shard`, and verifies their counts and
 * checksums. It does not commit.
 */
export async function insertStagedRows(
  runSql: RunSql,
  shard: string,
  moving: MoveContext,
  tables: Tables,
  { staging, copy, digests }: InsertOptions,
): Promise<void> {
  const before = await digestsOf(runSql, tables, moving.slots)
  const staged: Record<string, Digest> = {}
  const arrived = new Set<string>()
  let findOrphaned: FindOrphaned | undefined
  for (let place = 0; place < copy.parts; place++) {
    const [part] = await staging(
      `select into_table, content from dure_shards_staged where copy = '${copy.name}' and place = ${place}`,
    )
    if (part === undefined)
      throw new DureError(
        'invalid',
        `some rows staged on ${moving.to} are missing: check the address, and whether that database has lost writes`,
      )
    checkStagedTables([part.into_table!], tables)
    const table = tables.find(({ name }) => name === part.into_table)!
    const { name } = table
    if (digests === undefined)
      staged[name] = addDigests(staged[name] ?? NO_ROWS, digestOfPart(part.content!, runSql.flavor))
    const insert = () => insertRows(runSql, table, decodeJson(part.content!, name))
    await insert()
      .catch(async (error) => {
        if (error.code !== 'ER_NO_REFERENCED_ROW_2') throw error
        // The referenced row may be in a later part. InnoDB has no deferred constraints, so they are checked below.
        findOrphaned = await watchOrphans(runSql, await readForeignKeys(runSql, tables, 'child'))
        await runSql('set session foreign_key_checks = 0')
        await insert()
      })
      .catch((error) => {
        throw explainRejection(error, REJECTIONS.includes(error.code) ? '23000' : error.sqlState, name, shard)
      })
    arrived.add(name)
  }
  const orphaned = await findOrphaned?.()
  if (orphaned !== undefined) {
    const error = new Error(`the foreign key ${orphaned.name} finds no row in ${orphaned.parent}`)
    throw explainRejection(error, '23000', orphaned.child, shard)
  }
  verifyArrival(shard, digests ?? staged, before, await digestsOf(runSql, tables, moving.slots))
  for (const table of tables.filter(({ name }) => arrived.has(name)))
    await advanceSequences(runSql, shard, table)
}
