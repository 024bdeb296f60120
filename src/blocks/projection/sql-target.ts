import { positionFromText, positionToText } from '../../ports/event-log/position.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { SqlDatabase } from '../../ports/sql/sql-database.ts'
import type { Checkpoint, ProjectionBatch, ProjectionTarget } from './projection-target.ts'

/** The table that holds the checkpoint of each version of each projection. */
const TABLE = 'dure_projection'

/**
 * Puts the version's schema ($1) and `public` before the connection's own search path. The live schema ($2) is removed from
 * that path, so that a version under construction cannot change the tables of the live one.
 */
const ENTER_SCHEMA_SQL = `select set_config('search_path', array_to_string(array[quote_ident($1), 'public'] ||
  array(select quote_ident(name) from unnest(current_schemas(false)) as name where name <> $2), ', '), true)`

export type Create = (sql: SqlTransaction) => unknown

/**
 * Stores a projection in PostgreSQL tables. Each version is built in a schema of its own. When the version goes live,
 * its schema is renamed to the name that readers use.
 */
export class SqlTarget implements ProjectionTarget<SqlTransaction> {
  readonly #database: SqlDatabase
  readonly #name: string
  readonly #create: Create
  #hasTable = false

  constructor(database: SqlDatabase, name: string, create: Create) {
    this.#database = database
    this.#name = name
    this.#create = create
  }

  async live(): Promise<number | undefined> {
    const [row] = await this.#query(`select version from ${TABLE} where name = $1 and is_live`, [this.#name])
    return row === undefined ? undefined : Number(row.version)
  }

  async checkpoint(version: number): Promise<Checkpoint> {
    const statement = `select position from ${TABLE} where name = $1 and version = $2`
    const [row] = await this.#query(statement, [this.#name, version])
    const token = row?.position as string | undefined
    return { position: token === undefined ? undefined : positionFromText(token), token }
  }

  async apply(
    version: number,
    { after, position, handle }: ProjectionBatch<SqlTransaction>,
  ): Promise<boolean> {
    await this.#ensureTable()
    return this.#database.transaction(async (sql) => {
      const rowKey = [this.#name, version]
      if (after.token === undefined) {
        // The first batch inserts this version's checkpoint row. A concurrent transaction blocks on the insert, and
        // then finds that the row already exists.
        const statement = `insert into ${TABLE} values ($1, $2, '', false) on conflict do nothing returning name`
        if ((await sql.query(statement, rowKey)).rows.length === 0) return false
        await sql.query(`create schema "${this.#schemaOf(version, false)}"`, [])
      }
      const statement = `select position, is_live::text, current_setting('search_path') as path from ${TABLE} where name = $1 and version = $2 for update`
      const [row] = (await sql.query(statement, rowKey)).rows
      if (row === undefined || row.position !== (after.token ?? '')) return false
      const schema = this.#schemaOf(version, row.is_live === 'true')
      await sql.query(ENTER_SCHEMA_SQL, [schema, this.#schemaOf(version, true)])
      if (after.token === undefined) await this.#create(sql)
      await handle(sql)
      await sql.query(`select set_config('search_path', $1, true)`, [row.path])
      await sql.query(`update ${TABLE} set position = $3 where name = $1 and version = $2`, [
        ...rowKey,
        positionToText(position),
      ])
      return true
    })
  }

  async promote(version: number): Promise<void> {
    // A version that has applied no events has no tables yet.
    if ((await this.checkpoint(version)).token === undefined) return
    await this.#database.transaction(async (sql) => {
      const statement = `select version from ${TABLE} where name = $1 and is_live for update`
      const [before] = (await sql.query(statement, [this.#name])).rows
      if (Number(before?.version ?? 0) >= version) return
      const live = this.#schemaOf(version, true)
      if (before !== undefined) {
        await sql.query(
          `alter schema "${live}" rename to "${this.#schemaOf(Number(before.version), false)}"`,
          [],
        )
      }
      await sql.query(`alter schema "${this.#schemaOf(version, false)}" rename to "${live}"`, [])
      await sql.query(`update ${TABLE} set is_live = (version = $2) where name = $1`, [this.#name, version])
    })
  }

  async removeOlder(): Promise<void> {
    const live = await this.live()
    const rows = await this.#query(`select version from ${TABLE} where name = $1 and version < $2`, [
      this.#name,
      live ?? 0,
    ])
    for (const { version } of rows) {
      await this.#database.transaction(async (sql) => {
        await sql.query(`drop schema if exists "${this.#schemaOf(Number(version), false)}" cascade`, [])
        await sql.query(`delete from ${TABLE} where name = $1 and version = $2`, [this.#name, version])
      })
    }
  }

  /** Projection names contain only letters, digits and "-", so the result is safe in a quoted identifier. */
  #schemaOf(version: number, isLive: boolean): string {
    const name = this.#name.replaceAll('-', '_')
    return isLive ? name : `${name}_v${version}`
  }

  async #query(statement: string, values: unknown[]): Promise<readonly Readonly<Record<string, unknown>>[]> {
    await this.#ensureTable()
    return this.#database.transaction(async (sql) => (await sql.query(statement, values)).rows)
  }

  async #ensureTable(): Promise<void> {
    if (this.#hasTable) return
    await this.#database.transaction(async (sql) => {
      // Take an advisory lock first, because concurrent `create table if not exists` statements can conflict.
      await sql.query('select pg_advisory_xact_lock(hashtextextended($1, 0))', [TABLE])
      const columns =
        'name text, version int, position text not null, is_live boolean not null, primary key (name, version)'
      await sql.query(`create table if not exists ${TABLE} (${columns})`, [])
    })
    this.#hasTable = true
  }
}
