import pg from 'pg'
import { databaseOf, ITEM_TABLE, sqlInventory } from './by-two-phase.ts'
import { type Inventory, type Provider, providers } from './inventory.ts'

/** A deferred trigger runs when its transaction prepares. This one delays the bank's vote until lock 1 is free. */
const SLOW_VOTE = `
  create function wait_for_release() returns trigger language plpgsql set lock_timeout = 0
    as 'begin perform pg_advisory_xact_lock(1); return null; end';
  create constraint trigger slow_vote after update on item initially deferred
    for each row execute function wait_for_release();
  select pg_advisory_lock(1)`

export interface SqlProviders extends AsyncDisposable {
  readonly inventoryOf: (provider: Provider) => Inventory
  /** The number of databases that have voted yes, and wait for the decision. */
  readonly countPrepared: () => Promise<number>
  /** Whether a statement in this provider's database waits for a lock. */
  readonly isBlocked: (provider: Provider) => Promise<boolean>
  readonly releaseBank: () => Promise<void>
}

/** Creates the providers for two-phase commit. The bank does not vote until it is released. */
export async function createSqlProviders(serverUrl: string): Promise<SqlProviders> {
  await using stack = new AsyncDisposableStack()
  const connect = (connectionString: string): pg.Pool => {
    // If recovery never comes, a blocked statement must not keep the pool from closing.
    const pool = new pg.Pool({ connectionString, statement_timeout: 120_000 })
    pool.on('error', console.error)
    // A checked-out client reports a broken connection at its next query. Without a listener, it would end the process.
    pool.on('connect', (client) => client.on('error', () => {}))
    return stack.adopt(pool, () => pool.end())
  }
  const server = connect(serverUrl)
  const databases = new Map(providers.map((name) => [name, connect(databaseOf(serverUrl, name))]))
  for (const [provider, database] of databases) {
    await server.query(`create database ${provider}`)
    await database.query(ITEM_TABLE)
  }
  const bank = stack.adopt(await databases.get('bank')!.connect(), (client) => client.release())
  await bank.query(SLOW_VOTE)

  const count = async (text: string, values: string[] = []): Promise<number> =>
    (await server.query(text, values)).rows.length
  const resources = stack.move()
  return {
    inventoryOf: (provider) => sqlInventory(databases.get(provider)!),
    countPrepared: () => count('select from pg_prepared_xacts'),
    isBlocked: async (name) =>
      (await count("select from pg_stat_activity where datname = $1 and wait_event_type = 'Lock'", [name])) >
      0,
    releaseBank: async () => void (await bank.query('select pg_advisory_unlock(1)')),
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  }
}
