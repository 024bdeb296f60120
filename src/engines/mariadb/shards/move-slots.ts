import { randomUUID } from 'node:crypto'
import type { Connection, TypeCastField } from 'mysql2'
import { DureError } from '../../../foundation/errors.ts'
import { slotOf } from '../../outside/shards/shard-map.ts'
import type { Moving } from '../../outside/shards/shard-router.ts'
import { send } from '../servers/statement.ts'
import { type Ask, hexOf, quoted, readTables, type SpreadTable } from './spread-tables.ts'

const IDS_AT_ONCE = 200
const PART_BYTES = 256 * 1_024
const LOCK_SECONDS_MAX = 10

/** Rows must arrive as they left, whatever the settings of the servers are. Somebody may have left a transaction open. */
const SETTINGS = `set session sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', autocommit = 1,
  sql_select_limit = 18446744073709551615, sql_safe_updates = 0, innodb_lock_wait_timeout = ${LOCK_SECONDS_MAX}`

/** The rows of one try of a move, as they lie aside on the new shard. */
interface Copy {
  readonly name: string
  parts: number
}

/**
 * Takes slots from one shard to another one, so that each row is on one of them. After a crash it goes on where it was. It changes the settings of both connections, and
 * leaves transactions open when it fails: end them afterwards.
 *
 * 1. The slots leave the old shard in a transaction that waits for all who write to them, and lets nobody begin.
 * 2. Within it their rows are copied aside on the new shard, and deleted.
 * 3. A transaction on the new shard puts the rows in their places. If one does not fit, nothing has left yet.
 * 4. The first transaction is committed, and then the second one.
 */
export async function moveSlots(leaving: Connection, arriving: Connection, moving: Moving): Promise<void> {
  const { slots, version } = moving
  const [from, to] = [await asking(leaving), await asking(arriving)]
  const tables = await readTables(from, to, moving.tables)
  await moving.plan()
  // A cascade would delete rows that were not copied.
  await from('set session foreign_key_checks = 0')
  const left = await lockState(from)
  const hasLeft = Number(left.version) >= version
  const copy = hasLeft ? { name: left.copy!, parts: Number(left.parts) } : { name: randomUUID(), parts: 0 }
  const mark = (ask: Ask, since: string, was: string) =>
    ask(
      `update dure_shards_slot set since = ${since} where slot in (${slots.join()}) and since is ${was}`,
    ).then(({ affectedRows }) => {
      if (affectedRows !== slots.length) refuseUnknown(moving, 'the slots are not where the map has them')
    })
  try {
    if (!hasLeft) {
      await mark(from, 'null', 'not null')
      await takeRows(from, to, tables, copy, moving)
      await from(
        `update dure_shards_state set version = ${version}, copy = '${copy.name}', parts = ${copy.parts}`,
      )
    }
    const hasArrived = Number((await lockState(to)).version) >= version
    if (hasArrived && hasLeft) return
    if (hasArrived || Number(left.version) > version) refuseUnknown(moving, 'one of them is ahead of the map')
    await placeRows(to, tables, copy, moving)
    await to(`delete from dure_shards_staged where version <= ${version}`)
    await mark(to, String(version), 'null')
    await to(`update dure_shards_state set version = ${version}`)
  } catch (error) {
    if (!hasLeft) await discard(to, copy).catch(() => undefined)
    throw error
  }
  await from('commit')
  await to('commit')
}

async function asking(connection: Connection): Promise<Ask> {
  const typeCast = (field: TypeCastField) => field.string()
  const ask = (async (text: string) => {
    const options = { sql: text, typeCast, namedPlaceholders: false }
    return (await send(connection, { method: 'query', text, options, values: undefined })).rows
  }) as Ask
  await ask(SETTINGS)
  // It sees what the writers that it waited for have committed, and locks no gaps.
  await ask('set session transaction isolation level read committed')
  return ask
}

/** Begins a transaction. A second try of a move waits here for the first one. */
async function lockState(ask: Ask) {
  await ask('start transaction')
  return (await ask('select version, copy, parts from dure_shards_state for update'))[0]!
}

async function takeRows(
  from: Ask,
  to: Ask,
  tables: readonly SpreadTable[],
  copy: Copy,
  moving: Moving,
): Promise<void> {
  const deletions: (readonly [text: string, count: number])[] = []
  for (const table of tables) {
    for (const rowsOf of await batchesOf(from, table, new Set(moving.slots))) {
      const rows = await from(`select ${table.content} as content from ${rowsOf}`)
      for (const part of partsOf(table, rows)) {
        const content = `'${part.replaceAll("'", "''")}'`
        await to(
          `insert into dure_shards_staged values ('${copy.name}', ${copy.parts++}, ${moving.version}, ${hexOf(table.name)}, ${content})`,
        )
      }
      deletions.unshift([`delete from ${rowsOf}`, rows.length])
    }
  }
  for (const [text, count] of deletions) {
    if ((await from(text)).affectedRows === count) continue
    const advice = 'write them by on(id) with their own id only, and call rebalance again'
    throw new DureError('unavailable', `rows of ${moving.from} changed while they were copied: ${advice}`, {
      retryable: true,
    })
  }
}

/** The table with a condition, for some ids at a time. Ids are compared by their bytes: 'Kim' and 'kim' have different slots, and are equal in most collations. */
async function batchesOf(
  from: Ask,
  { name, key, literalOf }: SpreadTable,
  slots: ReadonlySet<number>,
): Promise<readonly string[]> {
  const exact = `hex(convert(${key} using utf8mb4))`
  const found = await from(`select distinct ${exact} as hex from ${quoted(name)} where ${key} is not null`)
  const ids = found
    .map(({ hex }) => ({ hex, id: Buffer.from(hex!, 'hex').toString() }))
    .filter(({ id }) => slots.has(slotOf(id)))
  return Array.from({ length: Math.ceil(ids.length / IDS_AT_ONCE) }, (_, i) => {
    const some = ids.slice(i * IDS_AT_ONCE, (i + 1) * IDS_AT_ONCE)
    return `${quoted(name)} where ${key} in (${some.map(({ id }) => literalOf(id))}) and ${exact} in (${some.map(({ hex }) => `'${hex}'`)})`
  })
}

function* partsOf({ name }: SpreadTable, rows: Awaited<ReturnType<Ask>>): Iterable<string> {
  let part = ''
  for (const { content } of rows) {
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

async function placeRows(to: Ask, tables: readonly SpreadTable[], copy: Copy, moving: Moving): Promise<void> {
  for (let place = 0; place < copy.parts; place++) {
    const [part] = await to(
      `select into_table, content from dure_shards_staged where copy = '${copy.name}' and place = ${place}`,
    )
    if (part === undefined) refuseUnknown(moving, 'a part of the copied rows is gone')
    const table = tables.find(({ name }) => name === part.into_table)
    if (table === undefined)
      throw new DureError(
        'invalid',
        `rows of ${part.into_table} are on their way: say in tables by which column it is spread`,
      )
    await to(`insert into ${quoted(table.name)} (${table.columns}) values ${part.content}`)
  }
}

/** Only for a copy whose rows certainly stay on the old shard. What a crash leaves is deleted by the next move that ends. */
async function discard(to: Ask, { name }: Copy): Promise<void> {
  await to('rollback')
  await to(`delete from dure_shards_staged where copy = '${name}'`)
}

function refuseUnknown({ from, to }: Moving, found: string): never {
  throw new DureError(
    'invalid',
    `rows can't move from ${from} to ${to}, because ${found}: check the addresses, and whether a database or the store has lost writes`,
  )
}
