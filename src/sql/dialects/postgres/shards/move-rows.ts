import { type SlotMove, slotOf } from '../../../shards/shard-map.ts'
import {
  type Digest,
  type Digests,
  explainRejection,
  isSameDigest,
  refuseChangedRows,
  refuseSplitReference,
  verifyArrival,
} from '../../../shards/verify-move.ts'
import { digestSql, type RunSql } from './move-session.ts'
import { type KeyedTable, readForeignKeys, type ShardedTable } from './sharded-tables.ts'

const IDS_PER_BATCH = 5_000
const PAGES_PER_BATCH = 512
const CHUNK_BYTES = 1_024 * 1_024

type Tables = readonly ShardedTable[]

/** The temporary table with the moving IDs of a table. Where it can, it has the key's type, so that an index applies. */
const idsTable = ({ oid }: ShardedTable): string => `pg_temp.dure_moving_${oid}`
const idType = ({ exactKeyType }: ShardedTable): string => exactKeyType ?? 'text collate "C"'
const createIds = (table: ShardedTable): string =>
  `create temporary table ${idsTable(table)} (id ${idType(table)} primary key) on commit drop`
const isMoving = (alias: string, table: ShardedTable): string =>
  `exists (select from ${idsTable(table)} m where m.id = ${alias}.${table.key}::${idType(table)})`

/**
 * Builds a query that returns, as text, each row that moves to another shard. It casts `moved.*` instead of the bare
 * alias `moved`, which could be mistaken for a column of that name.
 */
const movingRows = (table: ShardedTable): string =>
  `select (moved.*)::text as content from ${table.relation} moved where ${isMoving('moved', table)}`

/**
 * Builds a subquery that returns one table's rows from the staging table, as the column `parsed`. SQL parameter `$n`
 * holds the table's name. `offset 0` makes the server parse each row only once.
 */
const stagedRows = ({ relation }: ShardedTable, n: number): string =>
  `(select content::${relation} as parsed from dure_shards.staged where into_table = $${n} order by place offset 0) staged`

async function digestsOf(runSql: RunSql, tables: Tables, rowsOf = movingRows): Promise<Digests> {
  const digests: Record<string, Digest> = {}
  for (const table of tables) {
    const [row] = await runSql(`select (${digestSql(rowsOf(table))}) as digest`)
    digests[table.name] = JSON.parse(row!.digest!)
  }
  return digests
}

/**
 * Copies the moving rows into the target shard's staging table and deletes them from the source, without committing.
 * Returns the row count and checksum of each table.
 */
export async function stageAndDeleteRows(
  from: RunSql,
  to: RunSql,
  tables: Tables,
  move: SlotMove,
): Promise<Digests> {
  await collectIds(from, tables, new Set(move.slots))
  await checkReferences(from, tables, move)
  const digests = await digestsOf(from, tables)
  for (const table of tables) await stage(from, to, table.name, movingRows(table))
  if (tables.length === 0) return digests
  // Delete from all tables in one statement. Foreign keys are checked at its end, so the table order does not matter.
  const deletions = tables.map(
    (table, i) =>
      `d${i} as (delete from ${table.relation} moved where ${isMoving('moved', table)} returning (moved.*)::text as content)`,
  )
  const results = tables.map((_, i) => `(${digestSql(`table d${i}`)})`)
  const [row] = await from(`with ${deletions} select array_to_json(array[${results}]) as digests`)
  await from('set constraints all immediate')
  for (const [i, deleted] of (JSON.parse(row!.digests!) as Digest[]).entries()) {
    const { name } = tables[i]!
    if (!isSameDigest(deleted, digests[name]!)) refuseChangedRows(name, move)
  }
  return digests
}

const idsSql = ({ relation, key }: KeyedTable): string =>
  `select distinct ${key}::text collate "C" as value from ${relation} where ${key}::text is not null`

async function collectIds(runSql: RunSql, tables: Tables, slots: ReadonlySet<number>): Promise<void> {
  for (const table of tables) {
    await runSql(createIds(table))
    for await (const found of listIds(runSql, table)) {
      const ids = new Set(found.filter((id) => slots.has(slotOf(id))))
      if (ids.size === 0) continue
      await runSql(
        `insert into ${idsTable(table)} select unnest($1::text[])::${idType(table)} on conflict do nothing`,
        [[...ids]],
      )
    }
    await runSql(`analyze ${idsTable(table)}`)
  }
}

/**
 * Lists a table's IDs from one snapshot, with repetitions. Every part of a move does this while writes wait, so it
 * fetches one string for each range of pages, which takes a fraction of the time of one result row for each ID.
 */
async function* listIds(runSql: RunSql, table: ShardedTable): AsyncIterable<readonly string[]> {
  const { oid, relation, key, exactKeyType } = table
  const [server] = await runSql("select current_setting('server_version_num') as version")
  // Before version 14, PostgreSQL scans the whole table for each range.
  if (Number(server!.version) < 140_000) return yield* fetchAll(runSql, idsSql(table), IDS_PER_BATCH)
  const inRange = `from ${relation} listed
    where listed.ctid >= format('(%s,0)', ranges.page)::tid and listed.ctid < format('(%s,0)', ranges.page + ranges.step)::tid`
  // Integers and UUIDs need no cast, which is most of the cost.
  const ids =
    exactKeyType === undefined
      ? `array_to_json(array_remove(array(select listed.${key}::text collate "C" ${inRange}), null))`
      : `array_to_string(array(select listed.${key} ${inRange}), ',')`
  const ranges = `select ${ids} as value from (
      select generate_series(0, pages, step) as page, step from (
        select max(pg_relation_size(relid)) / current_setting('block_size')::int as pages, greatest(1, ${PAGES_PER_BATCH} / count(*)) as step
        from (select ${oid}::regclass as relid union select relid from pg_partition_tree(${oid})) relations
      ) sizes
    ) ranges`
  for await (const [text] of fetchAll(runSql, ranges, 1))
    if (text !== '') yield exactKeyType === undefined ? JSON.parse(text!) : text!.split(',')
}

/**
 * Throws if a row that stays on this shard has a foreign key to a row that moves, because a cascade would delete or
 * change it.
 */
async function checkReferences(runSql: RunSql, tables: Tables, move: SlotMove): Promise<void> {
  for (const reference of await readForeignKeys(runSql, tables)) {
    const [child, parent] = [reference.child, reference.parent].map((name) =>
      tables.find((table) => table.name === name),
    )
    // Refuse the move if the referencing table is not sharded. That is possible only if the schema changed after
    // `checkMovable`.
    if (child === undefined) refuseSplitReference(reference.child, reference.parent, move)
    const parents = `${parent!.relation} parent where ${isMoving('parent', parent!)}`
    // Lock the referenced rows that are moving, so that no other transaction can add a reference after the check.
    if (reference.cascades) await runSql(`select count(*) from (select from ${parents} for update) locked`)
    const staying = await runSql(
      `select from ${child.relation} child, ${parents} and ${reference.condition} and not ${isMoving('child', child)} limit 1`,
    )
    if (staying.length > 0) refuseSplitReference(child.name, parent!.name, move)
  }
}

/**
 * Copies rows into the target shard's staging table, in chunks of bounded size. They are copied in the server's text
 * format, so that nothing is rounded.
 */
export async function stage(from: RunSql, to: RunSql, table: string, rows: string): Promise<void> {
  const chunks = `select array_agg(content)::text as value from (
    select content, sum(octet_length(content)) over (rows unbounded preceding) / ${CHUNK_BYTES} as chunk from (${rows}) copied
  ) chunked group by chunk order by chunk`
  for await (const [chunk] of fetchAll(from, chunks, 1)) {
    await to('insert into dure_shards.staged (into_table, content) select $1, unnest($2::text[])', [
      table,
      chunk,
    ])
  }
}

export async function* fetchAll(
  runSql: RunSql,
  query: string,
  count: number,
): AsyncIterable<readonly string[]> {
  await runSql(`declare dure_rows no scroll cursor for ${query}`)
  for (;;) {
    const rows = await runSql(`fetch ${count} from dure_rows`)
    if (rows.length === 0) break
    yield rows.map(({ value }) => value!)
  }
  await runSql('close dure_rows')
}

export const literalOf = (text: string): string => `'${text.replaceAll("'", "''")}'`

/**
 * Computes each table's row count and checksum from the staging table, to recover a move that recorded no checksums.
 * Each row is cast to its table's type and back, so that its text matches the row once inserted.
 */
export const stagedDigests = (runSql: RunSql, tables: Tables): Promise<Digests> =>
  digestsOf(
    runSql,
    tables,
    ({ name, relation }) =>
      `select content::${relation}::text as content from dure_shards.staged where into_table = ${literalOf(name)}`,
  )

/**
 * Inserts the rows from the shard's staging table into the application's tables, and verifies their counts and
 * checksums. It does not commit.
 */
export async function insertStagedRows(
  runSql: RunSql,
  shard: string,
  tables: Tables,
  expected: Digests,
): Promise<void> {
  for (const table of tables) {
    await runSql(createIds(table))
    await runSql(
      `insert into ${idsTable(table)} select distinct (parsed).${table.key}::${idType(table)} from ${stagedRows(table, 1)}`,
      [table.name],
    )
    await runSql(`analyze ${idsTable(table)}`)
  }
  const before = await digestsOf(runSql, tables)
  const insertions = tables.map(
    (table, i) =>
      `i${i} as (insert into ${table.relation} (${table.columns}) overriding system value
      select ${table.columns.map((column) => `(parsed).${column}`)} from ${stagedRows(table, i + 1)})`,
  )
  const names = tables.map(({ name }) => name)
  try {
    if (tables.length > 0) await runSql(`with ${insertions} select`, names)
    // Check deferred constraints now, while the source shard can still roll back its deletes.
    await runSql('set constraints all immediate')
  } catch (error) {
    const { code, table } = error as { readonly code?: string; readonly table?: string }
    throw explainRejection(error, code, table ?? names.join(' or '), shard)
  }
  verifyArrival(shard, expected, before, await digestsOf(runSql, tables))
}
