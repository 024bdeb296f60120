import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'

type Rows = Awaited<ReturnType<SqlTransaction['query']>>['rows']

// The following interfaces describe just enough of other libraries' transaction objects to recognize them. The
// interface members are not part of Dure's API.
export interface KyselyTransaction {
  readonly isTransaction: boolean
  readonly executeQuery: (query: never) => Promise<{ readonly rows: readonly unknown[] }>
}

export interface DrizzleTransaction {
  readonly _: { readonly session: object }
  readonly rollback: () => never
}

export interface PrismaTransaction {
  $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>
}

export interface PostgresJsTransaction {
  readonly unsafe: (text: string, values?: never[]) => PromiseLike<readonly unknown[]>
}

/** An open SQL transaction: a `pg` client, or the transaction object of postgres.js, Kysely, Drizzle or Prisma. */
export type OpenTransaction =
  | SqlTransaction
  | PostgresJsTransaction
  | KyselyTransaction
  | DrizzleTransaction
  | PrismaTransaction

/** Distinguishes the `tx` of `dure.transact` from an SQL transaction. */
export const isDureTx = (tx: unknown): tx is { readonly confirm: unknown; readonly publish: unknown } =>
  has(tx, 'confirm') && has(tx, 'publish')

const ADVICE =
  'pass a pg client after BEGIN, a postgres.js, Kysely, Drizzle or Prisma transaction, or { query(text, values) }'

/**
 * Adapts the application's SQL transaction to the store's interface. Throws `invalid` if `tx` is known not to be in an
 * open transaction, because a write would then commit immediately and survive a rollback. If the client library does
 * not expose that status, the store asks the database server before writing.
 */
export function sqlTransactionOf(tx: OpenTransaction, { guarantees }: KeyValueStore): SqlTransaction {
  if (guarantees.sqlTransactions !== true) {
    const advice = 'open the store with dure/engines/postgres'
    throw new DureError(
      'unsupported',
      `a store on ${guarantees.engine} cannot join an SQL transaction: ${advice}`,
    )
  }
  if (has<PrismaTransaction>(tx, '$queryRawUnsafe')) {
    if (has(tx as unknown, '$connect')) refuseClosed()
    return adapterOf(tx, {
      ...KNOWN_OPEN,
      query: async (text, values = []) => ({ rows: (await tx.$queryRawUnsafe(text, ...values)) as Rows }),
    })
  }
  if (has<KyselyTransaction>(tx, 'executeQuery')) {
    if (!tx.isTransaction) refuseClosed()
    // Bypass the application's Kysely plugins, which could rename the columns of Dure's queries and parse their values.
    const plain = has<{ withoutPlugins(): KyselyTransaction }>(tx, 'withoutPlugins')
      ? tx.withoutPlugins()
      : tx
    return adapterOf(tx, {
      ...KNOWN_OPEN,
      async query(sql, parameters = []) {
        // This is what `CompiledQuery.raw` returns. It is built here because Dure does not depend on Kysely.
        const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
        const compiled = { sql, parameters, query, queryId: { queryId: 'dure' } }
        return { rows: (await plain.executeQuery(compiled as never)).rows as Rows }
      },
    })
  }
  // For a Drizzle transaction, use the underlying database client, which Drizzle keeps in `_.session.client`.
  const client: unknown = (tx as { _?: { session?: { client?: unknown } } } | null)?._?.session?.client ?? tx
  if (has<PostgresJsTransaction>(client, 'unsafe')) {
    return adapterOf(client, {
      query: async (text, values) => ({ rows: (await client.unsafe(text, values as never[])) as Rows }),
    })
  }
  if (!has<SqlTransaction>(client, 'query')) refuseArgument(`tx is ${described(tx)}`, ADVICE)
  const isIdle =
    has<{ getTransactionStatus(): string }>(client, 'getTransactionStatus') &&
    client.getTransactionStatus() === 'I'
  if (isIdle || 'idleCount' in client) refuseClosed()
  return client
}

/**
 * A transaction status that always says "in a transaction" (`T`). It is used for Kysely and Prisma, whose transaction
 * objects exist only for an open transaction.
 */
const KNOWN_OPEN = { getTransactionStatus: () => 'T' }

const adapters = new WeakMap<object, SqlTransaction>()

/**
 * Returns one cached adapter per SQL transaction. The store uses the adapter's identity to run the statements of one
 * transaction in order.
 */
function adapterOf(tx: object, adapter: SqlTransaction): SqlTransaction {
  if (!adapters.has(tx)) adapters.set(tx, adapter)
  return adapters.get(tx)!
}

const has = <Kind>(value: unknown, method: string): value is Kind =>
  typeof (value as Record<string, unknown> | null)?.[method] === 'function'

const refuseClosed = (): never => refuseArgument('tx has no open transaction', ADVICE)
