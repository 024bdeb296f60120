import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'

type Rows = Awaited<ReturnType<SqlTransaction['query']>>['rows']

// The shapes by which the transactions of other libraries are recognised. Their functions are no part of our API.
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

/** An open transaction: a client of `pg`, or what kysely, drizzle or Prisma gives to the function of one. */
export type OpenTransaction = SqlTransaction | KyselyTransaction | DrizzleTransaction | PrismaTransaction

/** Distinguishes the `tx` of `dure.transact` from an SQL transaction. */
export const isDureTx = (tx: unknown): tx is { readonly confirm: unknown; readonly publish: unknown } =>
  has(tx, 'confirm') && has(tx, 'publish')

const ADVICE =
  'give a client of pg after begin, a transaction of kysely, drizzle or Prisma, or { query(text, values) }'

/** Outside of a transaction a commit would happen at once, and no rollback would undo it: that is refused wherever it can be seen. */
export function sqlTransactionOf(tx: OpenTransaction, { guarantees }: KeyValueStore): SqlTransaction {
  if (guarantees.sqlTransactions !== true) {
    const advice = 'open it with the engine of dure/engines/postgres'
    throw new DureError(
      'unsupported',
      `a store on ${guarantees.engine} takes no part in transactions of SQL: ${advice}`,
    )
  }
  if (has<PrismaTransaction>(tx, '$queryRawUnsafe')) {
    if (has(tx as unknown, '$connect')) refuseClosed()
    return {
      query: async (text, values = []) => ({ rows: (await tx.$queryRawUnsafe(text, ...values)) as Rows }),
    }
  }
  if (has<KyselyTransaction>(tx, 'executeQuery')) {
    if (!tx.isTransaction) refuseClosed()
    // Plugins would rename the columns and parse their values.
    const plain = has<{ withoutPlugins(): KyselyTransaction }>(tx, 'withoutPlugins')
      ? tx.withoutPlugins()
      : tx
    return {
      async query(sql, parameters = []) {
        // What `CompiledQuery.raw` makes; kysely is no dependency of ours.
        const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
        const compiled = { sql, parameters, query, queryId: { queryId: 'dure' } }
        return { rows: (await plain.executeQuery(compiled as never)).rows as Rows }
      },
    }
  }
  // drizzle keeps its client of pg in its session.
  const client: unknown = (tx as { _?: { session?: { client?: unknown } } } | null)?._?.session?.client ?? tx
  if (!has<SqlTransaction>(client, 'query')) refuseArgument(`tx is ${described(tx)}`, ADVICE)
  const isIdle =
    has<{ getTransactionStatus(): string }>(client, 'getTransactionStatus') &&
    client.getTransactionStatus() === 'I'
  if (isIdle || 'idleCount' in client) refuseClosed()
  return client
}

const has = <Kind>(value: unknown, method: string): value is Kind =>
  typeof (value as Record<string, unknown> | null)?.[method] === 'function'

const refuseClosed = (): never => refuseArgument('tx has no open transaction', ADVICE)
