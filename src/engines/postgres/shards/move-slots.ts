import type { PoolClient } from 'pg'
import { DureError } from '../../../foundation/errors.ts'
import { slotOf } from '../../outside/shards/shard-map.ts'
import { checkTablesNamed, type ShardTables } from '../../outside/shards/shard-options.ts'

const ROWS_AT_ONCE = 1_000
const LOCK_SECONDS_MAX = 10

interface SpreadTable {
  /** Quoted, with its schema. */
  readonly name: string
  readonly key: string
  /** Quoted; without those that PostgreSQL computes. */
  readonly columns: readonly string[]
}

/**
 * Takes slots from one shard to another one, so that each row is on one of them. Again after a crash it goes on where it was.
 *
 * 1. The slots leave `from` in a transaction that waits for all who write to them, and lets nobody begin.
 * 2. Within it their rows are copied to `to`, where they are kept aside.
 * 3. It deletes them and is committed. The rows are nowhere now but aside.
 * 4. In one transaction they take their places on `to`, and the slots with them.
 */
export async function moveSlots(
  from: PoolClient,
  to: PoolClient,
  slots: readonly number[],
  { tables, version }: { readonly tables: readonly SpreadTable[]; readonly version: number },
): Promise<void> {
  const mine = `slot in (${slots.join()})`
  await inTransaction(from, async () => {
    // Somebody may have left a transaction open.
    await from.query(`set local lock_timeout = '${LOCK_SECONDS_MAX}s'`)
    const left = await from.query(`delete from dure_shards.slot where ${mine}`)
    // They left before a crash, and their rows are aside.
    if (left.rowCount === 0) return
    await to.query('truncate dure_shards.staged')
    await from.query(`update dure_shards.state set version = ${version}`)
    await from.query('create temporary table dure_moving (into_table text, id text) on commit drop')
    const moving = new Set(slots)
    for (const table of tables) await stage(from, to, table, moving)
    for (const { name, key } of [...tables].reverse()) {
      await from.query(`delete from ${name} where ${isMoving(key)}`, [name])
    }
  })
  if ((await to.query(`select from dure_shards.slot where ${mine}`)).rowCount !== 0) return
  await inTransaction(to, async () => {
    for (const { name, columns } of tables) {
      await to.query(
        `insert into ${name} (${columns.join()}) overriding system value
        select ${columns.map((column) => `(arrived.row).${column}`).join()} from (select content::${name} as row from dure_shards.staged where into_table = $1 order by place) arrived`,
        [name],
      )
    }
    await to.query('truncate dure_shards.staged')
    await to.query(
      `insert into dure_shards.slot (slot, since) values ${slots.map((slot) => `(${slot}, ${version})`).join()}`,
    )
    await to.query(`update dure_shards.state set version = ${version}`)
  })
}

/** Rows travel as PostgreSQL writes them, so that nothing is rounded. */
async function stage(
  from: PoolClient,
  to: PoolClient,
  { name, key }: SpreadTable,
  moving: ReadonlySet<number>,
): Promise<void> {
  const { rows } = await from.query(
    `select distinct ${key}::text as id from ${name} where ${key} is not null`,
  )
  const ids = rows.map(({ id }) => id as string).filter((id) => moving.has(slotOf(id)))
  await from.query('insert into pg_temp.dure_moving select $1, unnest($2::text[])', [name, ids])
  await from.query(
    `declare dure_rows cursor for select moved::text as content from ${name} moved
    where ${isMoving(key).replace('$1', () => `'${name.replaceAll("'", "''")}'`)}`,
  )
  for (;;) {
    const { rows } = await from.query(`fetch ${ROWS_AT_ONCE} from dure_rows`)
    if (rows.length === 0) break
    const contents = rows.map(({ content }) => content)
    await to.query('insert into dure_shards.staged (into_table, content) select $1, unnest($2::text[])', [
      name,
      contents,
    ])
  }
  await from.query('close dure_rows')
}

const isMoving = (key: string): string =>
  `${key}::text in (select id from pg_temp.dure_moving where into_table = $1)`

/** Those that are spread. Every table must be named, as one that is forgotten would leave its rows behind, and be the same on both sides. */
export async function readTables(
  clients: readonly [from: PoolClient, to: PoolClient],
  tables: ShardTables,
): Promise<readonly SpreadTable[]> {
  const [spread, there] = [await readSpread(clients[0], tables), await readSpread(clients[1], tables)]
  for (const [i, { name, columns }] of spread.entries()) {
    const others = there[i]!.columns
    if (others.join() === columns.join()) continue
    throw new DureError(
      'invalid',
      `${name} has other columns on the two shards: ${columns.join(', ')}; ${others.join(', ')}`,
    )
  }
  return spread
}

async function readSpread(client: PoolClient, tables: ShardTables): Promise<readonly SpreadTable[]> {
  const { rows } = await client.query(`
    select c.oid::regclass::text as name, (
      select array_agg(quote_ident(attname) order by attnum) from pg_attribute
      where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = ''
    ) as columns
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relkind in ('r', 'p') and not c.relispartition and n.nspname !~ '^(pg_|information_schema$|dure)'`)
  const found = new Map(rows.map((row) => [row.name as string, row]))
  checkTablesNamed(tables, [...found.keys()])
  return Object.entries(tables).flatMap(([name, key]) => {
    if (key === null) return []
    return [{ name, key: `"${key.replaceAll('"', '""')}"`, columns: found.get(name)!.columns as string[] }]
  })
}

async function inTransaction(client: PoolClient, run: () => Promise<void>): Promise<void> {
  await client.query('begin')
  try {
    await run()
    await client.query('commit')
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  }
}
