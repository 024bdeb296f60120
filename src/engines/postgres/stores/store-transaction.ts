import type { PoolClient } from 'pg'
import type { CheckedOutClient } from '../../../drivers/postgres/check-out.ts'
import { isStatementAborted, isTransactionAborted } from '../../../drivers/postgres/server-errors.ts'
import { checkNames } from '../../../foundation/check-names.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { validateCallOptions } from '../../../ports/key-value/validation.ts'
import { Call, type Calls } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { ENTERED_STORE } from '../schema/origin.ts'
import type { StoreSchemas } from '../schema/store-schemas.ts'
import { holdOffSealSql } from '../seal.ts'
import type { StoreHome } from './store-home.ts'

const ISOLATION_LEVELS = ['read committed', 'repeatable read', 'serializable'] as const
const BEGIN_MS = 30_000
const ROLLBACK_MS = 2_000

export interface StoreTransactionOptions {
  /** `'read committed'`, `'repeatable read'` or `'serializable'`. The default is that of the server. */
  readonly isolation?: (typeof ISOLATION_LEVELS)[number] | undefined
  /** How long to wait for the transaction to begin: for a free connection, a move or an outage. The default is 30,000. */
  readonly timeoutMs?: number | undefined
  /** Aborts that wait. */
  readonly signal?: AbortSignal | undefined
}

/** How this process reaches one store. */
export interface StoreAccess extends StoreSchemas {
  readonly number: number
  /** The schemas that follow the store's own. Their names need no escaping. */
  readonly searchPath: readonly string[]
  readonly connections: Connections
  readonly home: StoreHome
  readonly calls: Calls
}

/**
 * SQL expressions that make a connection the store's: unqualified names mean its tables, and other stores refuse it as `tx`. The
 * server's default path is left out, because a missing table or a DROP IF EXISTS would then reach a table in `public`.
 */
export function enterStoreSql(
  { schema, applicationSchema, searchPath }: StoreAccess,
  isLocal: boolean,
): string {
  const path = [applicationSchema, ...searchPath].map((name) => `"${name}"`).join(', ')
  return `set_config('search_path', '${path}', ${isLocal}), set_config('${ENTERED_STORE}', '${schema}', ${isLocal})`
}

/** Runs `work` once, in a transaction on the server that has the store. The store cannot move meanwhile. */
export async function inStoreTransaction<Result>(
  store: StoreAccess,
  work: (tx: PoolClient) => Result | Promise<Result>,
  options: StoreTransactionOptions = {},
): Promise<Result> {
  const { isolation, timeoutMs = BEGIN_MS, signal } = checked(options)
  return store.calls.run({ timeoutMs, signal }, async (call) => {
    // Closing the connection rolls back.
    const begun = await store.connections.acquire(
      call,
      () => begin(store, call, isolation),
      (late) => late.release(true),
    )
    return complete(begun, work, store.number)
  })
}

async function complete<Result>(
  checkedOut: CheckedOutClient,
  work: (tx: PoolClient) => Result | Promise<Result>,
  store: number,
): Promise<Result> {
  try {
    const result = await work(checkedOut.client)
    await commit(checkedOut.client, store)
    checkedOut.release()
    return result
  } catch (error) {
    await rollBack(checkedOut)
    throw error
  }
}

/** Releases the connection. If the rollback fails, closing the connection does the same. */
async function rollBack({ client, release }: CheckedOutClient): Promise<void> {
  const ended = await new Call(ROLLBACK_MS).waitForShared(client.query('rollback'))
  release(ended === undefined || 'error' in ended)
}

async function begin(
  store: StoreAccess,
  call: Call,
  isolation: string | undefined,
): Promise<CheckedOutClient> {
  const checkedOut = await store.home.reach(
    (host) => {
      if (host.isPoolFull)
        call.problem = `all connections to the server ${host.server} are in transactions: raise poolSize, or lower the concurrency of handlers`
      return host.checkOutForTransaction(store.number)
    },
    ({ release }) => release(true),
  )
  prefixStatementNames(checkedOut.client, `${store.number}.${store.home.relocations} `)
  // A server that has gone silently would otherwise keep the connection from the pool.
  const ended = await new Call(call.remainingMs).waitForShared(
    checkedOut.client.query(`begin${isolation === undefined ? '' : ` isolation level ${isolation}`};
      ${holdOffSealSql(store.schema)}; select "${store.schema}".leads(), ${enterStoreSql(store, true)}`),
  )
  if (ended !== undefined && 'value' in ended) return checkedOut
  if (ended !== undefined && isStatementAborted(ended.error)) await rollBack(checkedOut)
  else checkedOut.release(true)
  throw ended?.error ?? call.timeoutError()
}

/** Stores share connections, but a prepared statement is bound to the types of one copy of one store. */
function prefixStatementNames(client: PoolClient, prefix: string): void {
  const { query } = Object.getPrototypeOf(client) as { readonly query: (...args: unknown[]) => never }
  client.query = (config: unknown, ...rest: unknown[]) => {
    const { name, submit } = Object(config) as { readonly name?: string; readonly submit?: unknown }
    return query.call(
      client,
      name && submit === undefined ? { ...Object(config), name: prefix + name } : config,
      ...rest,
    )
  }
}

async function commit(client: PoolClient, store: number): Promise<void> {
  if (client.getTransactionStatus() === 'I') {
    const problem = `the function has ended the transaction of store ${store}, so its later statements may have missed the store's tables`
    throw new DureError(
      'invalid',
      `${problem}: run no BEGIN, COMMIT or ROLLBACK in it, and use savepoints to nest`,
      { outcome: 'unknown' },
    )
  }
  const { command } = await client.query('commit').catch((cause: unknown) => {
    if (isTransactionAborted(cause)) throw cause
    const message = `the transaction of store ${store} may or may not have committed (${messageOf(cause)}): check before you repeat it`
    throw new DureError('unavailable', message, { cause, outcome: 'unknown', retryable: true })
  })
  if (command === 'ROLLBACK') {
    const problem = `the transaction of store ${store} was rolled back, because the function went on after a failed statement`
    throw new DureError('invalid', `${problem}: rethrow the error, or use a savepoint`)
  }
}

function checked(options: StoreTransactionOptions): StoreTransactionOptions {
  checkNames(
    'the options of transaction',
    options,
    { isolation: true, ...callNames },
    { isolationLevel: { meant: 'isolation' } },
  )
  const { isolation, timeoutMs, signal } = options
  validateCallOptions({ timeoutMs, signal })
  if (isolation !== undefined && !ISOLATION_LEVELS.includes(isolation))
    refuseArgument(`isolation is ${described(isolation)}`, `use one of: ${ISOLATION_LEVELS.join(', ')}`)
  return options
}
