import { text, utf8 } from '../../foundation/bytes.ts'
import { codeOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { positionFromText, positionToText } from '../../ports/event-log/position.ts'
import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { SqlDatabase } from '../../ports/sql/sql-database.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { Claim } from '../core/claim/claim.ts'
import {
  type StoredCheckpoint,
  sqlCheckpointKey,
  storeIdKey,
  versionOf,
} from '../core/rows/projection-checkpoints.ts'
import { CheckpointCopy, readCopies } from './checkpoint-copy.ts'
import { withKeepAlive } from './keep-alive.ts'
import type { Checkpoint, ProjectionBatch, ProjectionTarget } from './projection-target.ts'
import {
  type Created,
  createSafely,
  type Dependent,
  dependentsOf,
  grantsOf,
  listOf,
  refuseWritesTo,
  shareExtensions,
  switchSchemas,
} from './sql-schema.ts'
import { refuseCheckpoint } from './verify-checkpoint.ts'

/** The table that holds the checkpoint of each version of each projection. */
const TABLE = 'dure_projection'

/** PGlite has a single session, which must not be ended. */
const idleTimeoutSql = (parameter: string): string =>
  `case when version() !~* 'emscripten' then set_config('idle_in_transaction_session_timeout', ${parameter}, true) end`

/**
 * Grows when an object or a column is created. It includes the earlier transactions of the connection until PostgreSQL
 * flushes their statistics, so only a difference within one transaction has a meaning.
 */
const CREATED_SQL = `pg_stat_get_xact_tuples_inserted('pg_depend'::regclass) + pg_stat_get_xact_tuples_inserted('pg_attribute'::regclass) as created`

/**
 * Locks the checkpoint of a version, and puts its schema ($4, or $3 if it is live) and `public` before the connection's own
 * search path. The live schema ($3) is removed from that path, so that a version under construction cannot change the
 * tables of the live one. It is one statement, because each round trip delays every event.
 */
const ENTER_SQL = `select position, is_live::text, path, ${idleTimeoutSql('$5')}, ${CREATED_SQL},
    (pg_identify_object('pg_class'::regclass, table_id, 0)).identity as qualified_table,
    set_config('search_path', array_to_string(array[quote_ident(case when is_live then $3::text else $4::text end), 'public'] ||
      array(select quote_ident(name) from unnest(current_schemas(false)) as name where name::text <> $3), ', '), true)
  from (select position, is_live, tableoid as table_id, current_setting('search_path') as path
    from ${TABLE} where name = $1 and version = $2 for update) as locked`

/** Stores a checkpoint and its metadata, restores the search path ($5), and counts the objects that were created. */
const leaveSql = (qualifiedTable: string): string =>
  `insert into ${qualifiedTable} values ($1, $2, $3, false), ($1 || '/metadata', $2, $4, false)
    on conflict (name, version) do update set position = excluded.position
    returning set_config('search_path', $5, true), ${CREATED_SQL}`

/** How long a transaction may be idle. PostgreSQL then ends it, so that the locks of a lost host do not stop its successor. */
const IDLE_MS = 20_000
/** Readers queue behind a statement that waits for a table lock, so it must not wait for a long query. */
const LOCK_TIMEOUT_SQL = `set local lock_timeout = '1s'`

const setIdleTimeout = async (sql: SqlTransaction, idleMs: number): Promise<unknown> =>
  sql.query(`select ${idleTimeoutSql('$1')}`, [`${Math.ceil(idleMs)}`])

export type Create = (sql: SqlTransaction) => unknown

/**
 * Stored as JSON in a second row, named `<projection>/metadata`, because only the table's owner could add a column.
 * Earlier releases do not write it.
 */
interface Metadata extends Partial<StoredCheckpoint>, Created {
  readonly storeId?: string | undefined
}

interface SqlTargetOptions {
  readonly from: { readonly name: string }
  readonly into: SqlDatabase
  readonly create: Create
}

/**
 * Stores a projection in PostgreSQL tables. Each version is built in a schema of its own. When the version goes live,
 * its schema is renamed to the name that readers use.
 */
export class SqlTarget implements ProjectionTarget<SqlTransaction> {
  readonly #database: SqlDatabase
  readonly #name: string
  readonly #create: Create
  readonly #context: BlockContext
  readonly #topic: string
  readonly #copy: CheckpointCopy
  #lastWritten: (Checkpoint & Metadata) | undefined
  #storeId: string | undefined
  #hasTable = false

  constructor(context: BlockContext, name: string, { from, into, create }: SqlTargetOptions) {
    this.#context = context
    this.#topic = from.name
    this.#database = into
    this.#name = name
    this.#create = create
    this.#copy = new CheckpointCopy(context, name)
  }

  async live(): Promise<number | undefined> {
    const [row] = await this.#query(`select version from ${TABLE} where name = $1 and is_live`, [this.#name])
    return row === undefined ? undefined : Number(row.version)
  }

  async recordedLive(options: ReadOptions): Promise<number | undefined> {
    return (await readCopies(this.#context.store, this.#name, options)).live
  }

  checkpointKey(version: number): Uint8Array {
    return sqlCheckpointKey(this.#name, version)
  }

  lastWritten(): Checkpoint | undefined {
    return this.#lastWritten
  }

  async checkpoint(version: number): Promise<Checkpoint & Metadata> {
    await this.#ensureTable()
    return this.#database.transaction((sql) => this.#read(sql, version))
  }

  /** Like `checkpoint`, but throws `invalid` if it belongs to another store. */
  async ownCheckpoint(version: number): Promise<Checkpoint> {
    const checkpoint = await this.checkpoint(version)
    const { value } = await this.#context.store.get(storeIdKey(this.#name))
    this.#storeId = value && text(value)
    if (checkpoint.storeId !== undefined && checkpoint.storeId !== this.#storeId)
      refuseCheckpoint('belongs to another store')
    return checkpoint
  }

  async isBuiltElsewhere(version: number): Promise<boolean> {
    const copy = await this.#context.store.get(sqlCheckpointKey(this.#name, version))
    return copy.exists && (await this.checkpoint(version)).position === undefined
  }

  async attach(version: number, leadership: Claim): Promise<void> {
    this.#lastWritten = undefined
    const { store, runtime } = this.#context
    const key = storeIdKey(this.#name)
    const operations = [{ kind: 'put', key, value: utf8(runtime.random.id().toString(36)) }] as const
    if (this.#storeId === undefined)
      await store.commit({ comparisons: [{ key, version: absent }], operations })
    const { position, topic = this.#topic } = await this.ownCheckpoint(version)
    if (position === undefined) return
    await this.#copy.update(version, { topic, position, isLive: (await this.live()) === version }, leadership)
    await this.#copy.flush()
  }

  detach(): Promise<void> {
    return this.#copy.close()
  }

  /** If this process is the leader, lets a `trim` see all its progress. */
  flushCopy(): Promise<void> {
    return this.#copy.flushOrRetry()
  }

  async apply(version: number, batch: ProjectionBatch<SqlTransaction>): Promise<boolean> {
    await this.#ensureTable()
    const idleMs = IDLE_MS + batch.timeoutMs
    this.#lastWritten = undefined
    const applied = await this.#transaction(idleMs, (sql) => this.#applyIn(sql, version, batch, idleMs))
    if (applied === undefined) return false
    const { topic, position } = batch.next
    this.#lastWritten = { ...applied.metadata, token: positionToText(position) }
    await this.#copy.update(version, { topic, position, isLive: applied.isLive }, batch.leadership)
    if (batch.after.token === undefined) await this.#copy.flush()
    return true
  }

  async #applyIn(
    sql: SqlTransaction,
    version: number,
    { after, next, ifLive, handle, leadership }: ProjectionBatch<SqlTransaction>,
    idleMs: number,
  ): Promise<{ readonly metadata: Metadata; readonly isLive: boolean } | undefined> {
    const isFirst = after.token === undefined
    if (isFirst && !(await this.#createSchema(sql, version, idleMs))) return undefined
    const [live, own] = [this.#schemaOf(version, true), this.#schemaOf(version, false)]
    const [row] = (await sql.query(ENTER_SQL, [this.#name, version, live, own, `${Math.ceil(idleMs)}`])).rows
    const isLive = row?.is_live === 'true'
    if (row === undefined || row.position !== (after.token ?? '') || (ifLive && !isLive)) return undefined
    const table = String(row.qualified_table)
    await withKeepAlive(sql, { runtime: this.#context.runtime, signal: leadership.signal }, async () => {
      if (isFirst) await createSafely(sql, () => this.#create(sql))
      await handle(sql)
    })
    const finding = `select from ${table} where name = $1 and is_live`
    if (!isLive && (await sql.query(finding, [this.#name])).rows.length > 0) await refuseWritesTo(sql, live)

    const { objects, grants } = after as Metadata
    let metadata: Metadata = { ...next, storeId: this.#storeId, objects, grants }
    const leave = () =>
      sql.query(leaveSql(table), [
        this.#name,
        version,
        positionToText(next.position),
        JSON.stringify(metadata),
        row.path,
      ])
    const hasCreated = Number((await leave()).rows[0]!.created) > Number(row.created)
    if (isFirst || (objects !== undefined && hasCreated)) {
      const schema = isLive ? live : own
      const created = (await dependentsOf(sql, schema)).filter(({ isNew }) => isFirst || isNew === 'true')
      metadata = {
        ...metadata,
        objects: [...new Set([...(objects ?? []), ...created.map(({ key }) => key)])],
        grants: isFirst ? await grantsOf(sql, { from: schema, to: schema, live }) : grants,
      }
      await leave()
    }
    return { metadata, isLive }
  }

  /** Inserts a version's checkpoint row. A concurrent transaction blocks on the insert, and then gets false. */
  async #createSchema(sql: SqlTransaction, version: number, idleMs: number): Promise<boolean> {
    await setIdleTimeout(sql, idleMs)
    const statement = `insert into ${TABLE} values ($1, $2, '', false) on conflict do nothing returning name`
    if ((await sql.query(statement, [this.#name, version])).rows.length === 0) return false
    await sql.query(`create schema "${this.#schemaOf(version, false)}"`, [])
    const versions = await sql.query(`select version, is_live::text from ${TABLE} where name = $1`, [
      this.#name,
    ])
    for (const each of versions.rows)
      await shareExtensions(sql, this.#schemaOf(Number(each.version), each.is_live === 'true'))
    return true
  }

  async promote(version: number): Promise<void> {
    await this.#locking(IDLE_MS, async (sql) => {
      const statement = `select version from ${TABLE} where name = $1 and is_live for update`
      const [before] = (await sql.query(statement, [this.#name])).rows
      if (Number(before?.version ?? 0) >= version) return
      const live = this.#schemaOf(version, true)
      const next = this.#schemaOf(version, false)
      await sql.query(LOCK_TIMEOUT_SQL, [])
      const isDropped =
        (await sql.query('select 1 from pg_namespace where nspname = $1', [live])).rows.length === 0
      if (before === undefined || isDropped) await sql.query(`alter schema "${next}" rename to "${live}"`, [])
      else {
        const previous = Number(before.version)
        const created = await this.#read(sql, previous)
        await switchSchemas(sql, { live, next, retired: this.#schemaOf(previous, false) }, created)
        // Without a record of what the previous version created, the objects in its schema only prevent its removal.
        const blocking = (await this.#foreignObjects(sql, previous)).filter(
          ({ type, isInside }) => created.objects !== undefined || isInside === 'false' || type === 'policy',
        )
        if (blocking.length > 0)
          refuseArgument(
            `version ${version} cannot go live, because these objects depend on version ${previous}: ${blocking.map(({ key }) => key).join(', ')}`,
            `drop them, move them out of the schema ${live}, or create the same column, index, trigger or policy in ${next}`,
          )
      }
      await sql.query(`update ${TABLE} set is_live = (version = $2) where name = $1`, [this.#name, version])
    })
  }

  async removeOlder(): Promise<void> {
    const live = await this.live()
    await this.releaseEvents(live ?? 0)
    const rows = await this.#query(
      `select version from ${TABLE} where name = $1 and version < $2 order by version desc`,
      [this.#name, live ?? 0],
    )
    for (const { version } of rows)
      await this.#locking(IDLE_MS, async (sql) =>
        this.#drop(sql, Number(version), await this.#foreignObjects(sql, Number(version))),
      )
  }

  async discard(version: number, { token }: Checkpoint): Promise<boolean> {
    await this.#copy.flush()
    // A copy without its original would look like a build in another database. `attach` restores it if this fails.
    await this.#context.store.delete(sqlCheckpointKey(this.#name, version))
    return this.#locking(IDLE_MS, async (sql) => {
      const statement = `select 1 from ${TABLE} where name = $1 and version = $2 and position = $3 and not is_live for update`
      if ((await sql.query(statement, [this.#name, version, token])).rows.length === 0) return false
      const created = new Set((await this.#read(sql, version)).objects)
      const foreign = (await dependentsOf(sql, this.#schemaOf(version, false))).filter(
        ({ key }) => !created.has(key),
      )
      await this.#drop(sql, version, foreign)
      return true
    })
  }

  async #drop(sql: SqlTransaction, version: number, foreign: readonly Dependent[]): Promise<void> {
    const schema = this.#schemaOf(version, false)
    if (foreign.length > 0)
      refuseArgument(
        `the schema ${schema} is kept, because the application may own ${listOf(foreign)}`,
        'drop the schema when you no longer need them',
      )
    await sql.query(LOCK_TIMEOUT_SQL, [])
    await sql.query(`drop schema if exists "${schema}" cascade`, [])
    await sql.query(`delete from ${TABLE} where name in ($1, $1 || '/metadata') and version = $2`, [
      this.#name,
      version,
    ])
  }

  /** Stops retaining events for the versions before this one. */
  async releaseEvents(version: number): Promise<void> {
    const { store } = this.#context
    for await (const { key } of store.range(prefixRange(sqlCheckpointKey(this.#name, ''))))
      if (versionOf(key) < version) await store.delete(key)
  }

  /** Returns what would be lost with a retired version, although it neither created it nor has a live replacement. */
  async #foreignObjects(sql: SqlTransaction, version: number): Promise<Dependent[]> {
    const { objects } = await this.#read(sql, version)
    const known = new Set(objects)
    for (const { key, type, isInside } of await dependentsOf(sql, this.#schemaOf(version, true)))
      if (isInside === 'true' && (type !== 'table' || objects === undefined)) known.add(key)
    // Without a record, a column that the live version lacks is most likely one that `create` no longer defines.
    return (await dependentsOf(sql, this.#schemaOf(version, false))).filter(
      ({ key, type }) => !known.has(key) && (type !== 'column' || objects !== undefined),
    )
  }

  async #read(sql: SqlTransaction, version: number): Promise<Checkpoint & Metadata> {
    const statement = `select position from ${TABLE} where name in ($1, $1 || '/metadata') and version = $2
      and exists (select from ${TABLE} where name = $1 and version = $2) order by length(name)`
    const [token, metadata = '{}'] = (await sql.query(statement, [this.#name, version])).rows.map(
      ({ position }) => String(position),
    )
    return token === undefined
      ? { token }
      : { ...JSON.parse(metadata), position: positionFromText(token), token }
  }

  /** Projection names contain only letters, digits and "-", so the result is safe in a quoted identifier. */
  #schemaOf(version: number, isLive: boolean): string {
    const name = this.#name.replaceAll('-', '_')
    return isLive ? name : `${name}_v${version}`
  }

  /** Runs a transaction that takes locks. */
  #locking<Result>(idleMs: number, run: (sql: SqlTransaction) => Promise<Result>): Promise<Result> {
    return this.#transaction(idleMs, (sql) => setIdleTimeout(sql, idleMs).then(() => run(sql)))
  }

  /** Runs a transaction that sets its own idle timeout. */
  #transaction<Result>(idleMs: number, run: (sql: SqlTransaction) => Promise<Result>): Promise<Result> {
    return this.#database.transaction((sql) =>
      run(sql).catch((cause: unknown) => {
        if (codeOf(cause) !== '25P03') throw cause
        // After a transient error, the projector allows more time.
        const message = `PostgreSQL ended a transaction that was idle for ${idleMs} ms: look for a blocked event loop`
        throw new DureError('unavailable', message, { cause, retryable: true })
      }),
    )
  }

  async #query(statement: string, values: unknown[]): Promise<readonly Readonly<Record<string, unknown>>[]> {
    await this.#ensureTable()
    return this.#database.transaction(async (sql) => (await sql.query(statement, values)).rows)
  }

  async #ensureTable(): Promise<void> {
    if (this.#hasTable) return
    await this.#locking(IDLE_MS, async (sql) => {
      // `if not exists` checks only the first schema of the search path, which may by now be that of a projection.
      const finds = async (query: string): Promise<boolean> => (await sql.query(query, [])).rows.length > 0
      if (
        (await finds(`select 1 where has_table_privilege(to_regclass('${TABLE}'), 'select')`)) &&
        (await finds(`select 1 from ${TABLE} where replace(name, '-', '_') = current_schema()`))
      )
        return
      // Take an advisory lock first, because concurrent `create table if not exists` statements can conflict.
      await sql.query('select pg_advisory_xact_lock(hashtextextended($1, 0))', [TABLE])
      const columns =
        'name text, version int, position text not null, is_live boolean not null, primary key (name, version)'
      await sql.query(`create table if not exists ${TABLE} (${columns})`, [])
    })
    this.#hasTable = true
  }
}
