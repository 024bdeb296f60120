import { AsyncResource } from 'node:async_hooks'
import { isStaleSnapshotPossibleSql } from '../../../engines/postgres/schema/lock-function.ts'
import { driverError } from '../../../foundation/driver-error.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { MemorySocket } from './memory-socket.ts'
import { message, type Reply, replyOf } from './messages.ts'
import type { OpenPGlite, PGliteDatabase, SqlPool } from './sql-types.ts'

const ADVICE = 'pass () => new PGlite(), with @electric-sql/pglite 0.6'
/** Objects that `initdb` did not create have this OID or a higher one. */
export const FIRST_USER_OID = 16_384

/** `attach` lists a write in a setting that is local to the transaction, so that a rollback to a savepoint removes it. */
const INSTALL_SQL = `
set dure_test.writes = '';
create schema if not exists dure_test;
grant usage on schema dure_test to public;
create or replace function dure_test.attach(id text, is_immediate boolean) returns text language plpgsql as $$ begin
  if current_setting('transaction_read_only')::boolean then
    raise read_only_sql_transaction using message = 'cannot write in a read-only transaction';
  end if;
  if is_immediate and current_setting('dure_test.is_stale')::boolean and ${isStaleSnapshotPossibleSql} then
    raise serialization_failure using message = 'could not serialize access due to concurrent update';
  end if;
  perform set_config('dure_test.writes', concat(current_setting('dure_test.writes'), ' ', id), true);
  return id;
end $$`

const USER_OBJECTS_SQL = `select pg_describe_object(classid, objid, 0) from pg_depend
  where refclassid = 'pg_namespace'::regclass and objid >= ${FIRST_USER_OID}
  union all select 'schema ' || nspname from pg_namespace where oid >= ${FIRST_USER_OID}
  union all select 'role ' || rolname from pg_roles where oid >= ${FIRST_USER_OID}`

const CLEAN_SQL = `
do $$ declare command text; begin
  for command in
    select format('drop schema if exists %I cascade', nspname) from pg_namespace where nspname !~ '^(pg_|information_schema$|dure_test$)'
    union all select format('drop extension if exists %I cascade', extname) from pg_extension where oid >= ${FIRST_USER_OID}
    union all select format('drop publication %I', pubname) from pg_publication
    union all select format('select lo_unlink(%s)', oid) from pg_largeobject_metadata
    union all select format('drop owned by %1$I; drop role %1$I', rolname) from pg_roles where oid >= ${FIRST_USER_OID}
  loop execute command; end loop;
end $$;
create schema public;
grant usage on schema public to public`

/** A PGlite instance. Its statements run synchronously, so that a COMMIT and its writes to the store are one step. */
export class TestDatabase {
  readonly #pglite: PGliteDatabase
  readonly #newPool: (options: object) => SqlPool

  private constructor(pglite: PGliteDatabase, newPool: (options: object) => SqlPool) {
    this.#pglite = pglite
    this.#newPool = newPool
  }

  static async open(sql: OpenPGlite, contents: 'any' | 'empty'): Promise<TestDatabase> {
    if (typeof sql !== 'function') refuseArgument(`sql is ${described(sql)}`, ADVICE)
    const { default: pg } = await import('pg').catch((cause: unknown) => {
      throw driverError('pg', cause, 'the option sql needs the package pg: npm install pg')
    })
    const pglite = await sql()
    if (typeof pglite?.execProtocolRawStream !== 'function')
      refuseArgument(
        `sql returned ${pglite?.waitReady === undefined ? described(pglite) : 'a PGlite that is too old'}`,
        ADVICE,
      )
    if (pglite.closed || pglite.query === refuseDirectUse)
      refuseArgument('sql returned a PGlite that is closed or in use', 'return a new one, or a clone')
    await pglite.waitReady
    const database = new TestDatabase(pglite, (options) => new pg.Pool(options))
    const found = contents === 'empty' ? database.run(USER_OBJECTS_SQL) : undefined
    if (found !== undefined) {
      await pglite.close()
      refuseArgument(
        `sql returned a database with the ${found}, but each run starts from an empty one`,
        'create it in setup(sql)',
      )
    }
    database.run(INSTALL_SQL)
    // A direct statement would get no faults, and would join whichever transaction is open.
    Object.assign(pglite, { query: refuseDirectUse, exec: refuseDirectUse, transaction: refuseDirectUse })
    return database
  }

  /** Creates a pool that has no timers, and never makes a caller wait. */
  pool(stream: () => MemorySocket): SqlPool {
    const pool = this.#newPool({ stream, ssl: false, max: Number.POSITIVE_INFINITY, idleTimeoutMillis: 0 })
    const connect = pool.connect.bind(pool)
    // Otherwise `pool.query` may continue in the async context of another handler, to which its waits would be attributed.
    return Object.assign(pool, {
      connect: (use?: () => void) => (use === undefined ? connect() : connect(AsyncResource.bind(use))),
    })
  }

  send(bytes: Uint8Array): Reply {
    const chunks: Buffer[] = []
    const onRawData = (chunk: Uint8Array): void => void chunks.push(Buffer.from(chunk))
    void this.#pglite.execProtocolRawStream(bytes, { syncToFs: false, onRawData })
    const reply = replyOf(Buffer.concat(chunks))
    return reply.status === undefined ? refuseArgument('PGlite did not respond synchronously', ADVICE) : reply
  }

  /** Runs Dure's own SQL, and returns its first value. */
  run(text: string): string | undefined {
    const { error, value } = this.send(message('Q', `${text}\0`))
    if (error !== undefined)
      throw new Error(`PGlite failed with "${error}" in this statement of Dure: ${text}`)
    return value
  }

  /** Drops everything that a run has created, which is about a hundred times faster than cloning an instance. */
  clean(): void {
    this.run('discard all')
    this.run(CLEAN_SQL)
  }

  async close(): Promise<void> {
    if (!this.#pglite.closed) await this.#pglite.close()
  }
}

const refuseDirectUse = async (): Promise<never> =>
  refuseArgument(
    'the PGlite of a test was used directly',
    'use dure.sql, which is a pg pool that is connected to it',
  )
