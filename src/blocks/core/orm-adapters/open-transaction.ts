import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import { driverErrorOf, isEndedTransaction, isOtherDatabase } from './orm-errors.ts'
import {
  has,
  type KnexTransaction,
  type KyselyTransaction,
  type OrmTransaction,
  ormTransactionOf,
  type PostgresJsTransaction,
  type Prisma8Transaction,
  type PrismaTransaction,
  type SequelizeTransaction,
} from './orm-transactions.ts'

/** Just enough of Drizzle's transaction object to recognize it. The members are not part of Dure's API. */
export interface DrizzleTransaction {
  readonly _: { readonly session: object }
  readonly rollback: () => never
}

/**
 * An open SQL transaction: a `pg` client, or the transaction object of Drizzle, Knex, Kysely, pg-promise, postgres.js,
 * Prisma, Sequelize or TypeORM. Those of pg-promise and TypeORM have the type of `SqlTransaction`.
 */
export type OpenTransaction =
  | SqlTransaction
  | DrizzleTransaction
  | KnexTransaction
  | KyselyTransaction
  | PostgresJsTransaction
  | PrismaTransaction
  | Prisma8Transaction
  | SequelizeTransaction

/** Distinguishes the `tx` of `dure.transact` from an SQL transaction. */
export const isDureTx = (tx: unknown): tx is { readonly confirm: unknown; readonly publish: unknown } =>
  has(tx, 'confirm', 'publish')

const ADVICE =
  'pass a pg client after BEGIN, a transaction of Drizzle, Knex, Kysely, pg-promise, postgres.js, Prisma, Sequelize or TypeORM, or { query(text, values) }'

/**
 * Adapts the application's SQL transaction to the store's interface. Throws `invalid` if `tx` is known not to be in an
 * open transaction, because a write would then commit immediately and survive a rollback. If the client library does
 * not expose that status, the store asks the database server before writing.
 */
export function sqlTransactionOf(tx: OpenTransaction, { guarantees }: KeyValueStore): SqlTransaction {
  if (guarantees.sqlTransactions !== true) {
    const advice =
      guarantees.engine === 'memory'
        ? 'pass sql: () => new PGlite() to testDure or crashTest'
        : 'open the store with dure/engines/postgres'
    throw new DureError(
      'unsupported',
      `a store on ${guarantees.engine} cannot join an SQL transaction: ${advice}`,
    )
  }
  // For a Drizzle transaction, use the underlying database client, which Drizzle keeps in `_.session.client`.
  const client = (tx as { _?: { session?: { client?: object } } } | null)?._?.session?.client ?? tx
  const orm = ormTransactionOf(client)
  if (orm === undefined) return checkedClient(client)
  if (has(client as unknown, 'getTransactionContext', 'fork'))
    refuseArgument('tx is an EntityManager of MikroORM', 'pass em.getTransactionContext()')
  if (!orm.isOpen()) refuseClosed()
  if (!adapters.has(client)) adapters.set(client, adapterOf(orm))
  return adapters.get(client)!
}

/** One adapter per SQL transaction. The store uses its identity to run the statements of one transaction in order. */
const adapters = new WeakMap<object, SqlTransaction>()

const adapterOf = (orm: OrmTransaction): SqlTransaction => ({
  // The status `T` (in a transaction) saves the statement with which the store would ask the server.
  ...(orm.rejectsLateStatements && { getTransactionStatus: () => 'T' }),
  async query(text, values = []) {
    if (!orm.isOpen()) refuseClosed()
    try {
      return { rows: await orm.select(text, values) }
    } catch (thrown) {
      if (!orm.isOpen() || isEndedTransaction(thrown)) refuseClosed(thrown)
      const error = driverErrorOf(thrown)
      if (isOtherDatabase(error)) refuseOtherDatabase()
      throw error
    }
  },
})

/** Checks a `pg` client, or the application's own adapter. */
function checkedClient(client: unknown): SqlTransaction {
  if (!has<SqlTransaction>(client, 'query')) refuseArgument(`tx is ${described(client)}`, ADVICE)
  // Never call the `query` of a mysql2 connection or pool: without a callback, its error would end the process.
  if (has(client as unknown, 'escapeId', 'format')) refuseOtherDatabase()
  const isIdle =
    has<{ getTransactionStatus(): string }>(client, 'getTransactionStatus') &&
    client.getTransactionStatus() === 'I'
  const isPool = 'idleCount' in client
  const isSequelize = has(client as unknown, 'getQueryInterface')
  if (isIdle || isPool || isSequelize) refuseClosed()
  return client
}

function refuseClosed(cause?: unknown): never {
  const advice =
    'pass the transaction and not its pool or client, and await the call before the transaction ends'
  throw new DureError('invalid', `tx has no open transaction: ${advice}`, { cause })
}

const refuseOtherDatabase = (): never =>
  refuseArgument(
    'tx is not connected to PostgreSQL',
    'pass a transaction of the database that holds the store',
  )
