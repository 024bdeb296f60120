import type { Client } from 'pg'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import {
  formatError,
  isCurrentFormat,
  type MigrationTarget,
  STORE_FORMAT,
  type StoredFormat,
} from '../../ports/key-value/store-format.ts'
import { Calls } from '../core/call.ts'
import { Connections } from './connections.ts'
import { unfinishedCopy } from './copy/unfinished-copy.ts'
import { checkOptions, checkSchemaName } from './options.ts'
import { PostgresStore } from './postgres-store.ts'
import { grantsSql } from './schema/grants.ts'
import {
  markMigrated,
  markMigrating,
  migrationScript,
  OLDER_SCHEMAS_SQL,
  type RunSql,
  readSchemaState,
  type SchemaState,
  setUpSchema,
} from './schema/migration.ts'
import { countSessionsSql } from './schema/stored-format.ts'
import { openServers, type Server } from './server.ts'
import { storeLockSql } from './stores/store-session.ts'

interface Target {
  readonly schema: string
  /** A role that is granted the privileges to use the store. */
  readonly role: string | undefined
}

/** The script that creates the schema, or begins its migration. */
export function migrationSql({ schema, role }: Target): string {
  checkSchemaName(schema)
  return migrationScript(schema, role)
}

/** Opens a schema to be migrated. It sends no request. */
export async function openPostgresTarget(address: {
  readonly url: string
  readonly schema: string
}): Promise<PostgresMigrationTarget> {
  checkOptions(address)
  return new PostgresMigrationTarget(await openServers(address), address.schema)
}

export class PostgresMigrationTarget implements MigrationTarget {
  readonly #connections: Connections
  readonly #store: PostgresStore
  readonly #calls = new Calls('PostgreSQL did not respond')
  readonly #name: string
  /** Its open transaction excludes other migrations and moves. Unlike a session's lock, that also works through a pooler. */
  #lockHolder: Client | undefined
  #wasOutdated = false

  constructor(servers: readonly Server[], schema: string) {
    this.#name = schema
    this.#connections = new Connections(servers, schema, undefined, { isMigration: true })
    this.#store = new PostgresStore(this.#connections)
  }

  async readFormat(call: CallOptions): Promise<StoredFormat | undefined> {
    const { stored } = await this.#run(call, (run, server) => this.#readState(run, server))
    this.#wasOutdated = stored !== undefined && !isCurrentFormat(stored)
    return stored
  }

  countSessions(call: CallOptions): Promise<number> {
    return this.#run(call, async (run, server) => {
      if ((await this.#readState(run, server)).stored === undefined) return 0
      const [row] = await run(countSessionsSql(this.#connections.schema))
      return Number(row!.count)
    })
  }

  async beginMigration(call: CallOptions): Promise<KeyValueStore> {
    const begin = async (run: RunSql, server: Server): Promise<void> => {
      const found = await this.#readState(run, server)
      if (found.stored === undefined) return setUpSchema(run, this.#name, found)
      await this.#lock(server)
      const locked = await this.#readState(run, server)
      const { stored = found.stored } = locked
      if (stored.format > STORE_FORMAT) throw formatError(this.#subject, stored)
      // Applications may already be using the store.
      if (this.#wasOutdated && isCurrentFormat(stored)) throw this.#busyError()
      await markMigrating(run, this.#name, locked)
    }
    await this.#run(call, begin, { hasEffect: true })
    return this.#store
  }

  async finishMigration(call: CallOptions): Promise<void> {
    await this.#run(call, (run) => markMigrated(run, this.#name), { hasEffect: true })
    await this.#unlock()
  }

  /** The other stores in this database that still need a migration. */
  async findOlderSchemas(call: CallOptions): Promise<string[]> {
    return (await this.#run(call, (run) => run(OLDER_SCHEMAS_SQL))).map(({ name }) => String(name))
  }

  /** Lets a role use the store. */
  async grant(role: string, call: CallOptions): Promise<void> {
    await this.#run(call, (run) => run(grantsSql(this.#name, role)), { hasEffect: true })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#calls.close(0)
    await this.#unlock()
    await this.#store.close()
  }

  get #subject(): string {
    return `the schema ${this.#connections.schema}`
  }

  #run<Value>(
    options: CallOptions,
    work: (run: RunSql, server: Server) => Promise<Value>,
    effect?: { readonly hasEffect: boolean },
  ): Promise<Value> {
    return this.#calls.run(options, (call) => this.#connections.unchecked(call, work, effect))
  }

  async #readState(run: RunSql, server: Server): Promise<SchemaState> {
    const found = await readSchemaState(run, this.#name)
    if (found.isUnfinished) throw new DureError('data-directory', unfinishedCopy(this.#subject))
    if (found.stored === undefined && server.missingSchemaError !== undefined)
      throw server.missingSchemaError()
    return found
  }

  async #lock(server: Server): Promise<void> {
    await this.#unlock()
    const client = await server.connect()
    this.#lockHolder = client
    // If this connection breaks, the migration continues, and only a concurrent one is no longer refused.
    client.on('error', () => {})
    if (this.#calls.isClosed) return this.#unlock()
    await client.query(`begin isolation level read committed;
      select set_config(name, '0', true) from pg_settings where name in ('idle_in_transaction_session_timeout', 'transaction_timeout')`)
    const { rows } = await client.query(
      `select pg_advisory_xact_lock_shared(${storeLockSql('migrate', this.#name)}) where pg_try_advisory_xact_lock(${storeLockSql('move', this.#name)})`,
    )
    if (rows.length === 0) throw this.#busyError()
  }

  async #unlock(): Promise<void> {
    const client = this.#lockHolder
    this.#lockHolder = undefined
    // The response shows that the lock is free. Closing the connection releases it too.
    await client?.query('rollback').catch(() => undefined)
    await client?.end()
  }

  #busyError(): DureError {
    const message = `another process is migrating or moving ${this.#subject}: wait for it, and run dure migrate again`
    return new DureError('not-acquired', message, { retryable: true })
  }
}
