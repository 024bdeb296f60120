// Recognizes the transaction objects of ORMs and query builders by their shape, because Dure depends on none of them.
// The interfaces describe just enough of each object for that. Their members are not part of Dure's API.
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'

type Rows = Awaited<ReturnType<SqlTransaction['query']>>['rows']

/** How to run statements in one library's transaction object. */
export interface OrmTransaction {
  /** False if the library knows that there is no open transaction. */
  isOpen(): boolean
  /** Whether every version of the library rejects a statement once COMMIT or ROLLBACK was sent. */
  readonly rejectsLateStatements?: boolean
  /** Runs a `select` whose parameters are `$1`, `$2` and so on. Values are strings, numbers or null. */
  select(text: string, values: unknown[]): Promise<Rows>
}

/** Returns undefined if `tx` belongs to none of the supported libraries. */
export function ormTransactionOf(tx: unknown): OrmTransaction | undefined {
  if (has<PrismaTransaction>(tx, '$queryRawUnsafe')) return ofPrisma7(tx)
  if (has<Prisma8Internals>(tx, 'query') && has(tx.raw, 'sql')) return ofPrisma8(tx)
  if (has<KyselyTransaction>(tx, 'executeQuery')) return ofKysely(tx)
  if (has<KnexTransaction>(tx, 'raw', 'queryBuilder')) return ofKnex(tx)
  if (has<SequelizeInternals>(tx, 'afterCommit') && has(tx.sequelize, 'query')) return ofSequelize(tx)
  if (has<PgPromiseTask>(tx, 'any', 'txIf')) return ofPgPromise(tx)
  if (has<TypeOrmQueryRunner>(tx, 'startTransaction', 'getTable')) return ofTypeOrm(tx)
  if (has<TypeOrmManager>(tx, 'getRepository', 'createQueryBuilder')) return ofTypeOrm(tx.queryRunner)
  if (has<PostgresJsTransaction>(tx, 'unsafe')) return ofPostgresJs(tx)
  return undefined
}

/** Whether `value` has all of these methods. */
export const has = <Kind>(value: unknown, ...methods: readonly string[]): value is Kind =>
  methods.every((method) => typeof (value as Record<string, unknown> | null)?.[method] === 'function')

/** A transaction of Prisma 7 or earlier. */
export interface PrismaTransaction {
  $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>
}

const ofPrisma7 = (tx: PrismaTransaction): OrmTransaction => ({
  isOpen: () => !has(tx, '$connect'),
  rejectsLateStatements: true,
  select: async (text, values) => (await tx.$queryRawUnsafe(text, ...values)) as Rows,
})

export interface Prisma8Transaction {
  readonly invalidated: boolean
  readonly raw: object
}

interface Prisma8Internals extends Prisma8Transaction {
  readonly raw: {
    sql(
      strings: readonly string[],
      ...values: string[]
    ): { returnsRow(columns: object): { build(): unknown } }
  }
  query(plan: unknown): PromiseLike<readonly { readonly json: string }[]>
}

const ofPrisma8 = (tx: Prisma8Internals): OrmTransaction => ({
  // The client has no `invalidated`.
  isOpen: () => tx.invalidated === false,
  rejectsLateStatements: true,
  async select(text, values) {
    // Prisma must be told the columns, so each row becomes one JSON column. It takes no null as a parameter.
    const wrapped = `select to_json(selected)::text as json from (${text}) as selected`
    const withNulls = wrapped.replace(PARAMETER, (name, number) =>
      values[number - 1] === null ? 'null' : name,
    )
    const { strings, parameters } = splitAtParameters(withNulls, values)
    const statement = tx.raw.sql(strings, ...parameters.map(String)).returnsRow({ json: 'pg/text@1' })
    return (await tx.query(statement.build())).map(({ json }) => JSON.parse(json))
  },
})

export interface KyselyTransaction {
  readonly isTransaction: boolean
  readonly executeQuery: (query: never) => Promise<{ readonly rows: readonly unknown[] }>
}

function ofKysely(tx: KyselyTransaction): OrmTransaction {
  // Bypass the application's plugins, which could rename the columns of Dure's queries and parse their values.
  const plain = has<{ withoutPlugins(): KyselyTransaction }>(tx, 'withoutPlugins') ? tx.withoutPlugins() : tx
  return {
    isOpen: () => tx.isTransaction,
    async select(sql, parameters) {
      // This is what `CompiledQuery.raw` returns.
      const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
      const compiled = { sql, parameters, query, queryId: { queryId: 'dure' } }
      return (await plain.executeQuery(compiled as never)).rows as Rows
    },
  }
}

export interface KnexTransaction {
  readonly isCompleted: () => boolean
  readonly raw: (text: string, values: never[]) => PromiseLike<unknown>
}

const ofKnex = (tx: KnexTransaction): OrmTransaction => ({
  isOpen: () => has(tx, 'isCompleted') && !tx.isCompleted(),
  rejectsLateStatements: true,
  async select(text, values) {
    const { strings, parameters } = splitAtParameters(text, values)
    return ((await tx.raw(strings.join('?'), parameters as never[])) as { readonly rows: Rows }).rows
  },
})

export interface SequelizeTransaction {
  readonly afterCommit: (hook: never) => unknown
}

interface SequelizeInternals {
  readonly finished?: string
  readonly sequelize: { query(text: string, options: object): Promise<Rows> }
}

/** These override the application's default query options, which could change the statement or its result. */
const SEQUELIZE_OPTIONS = { type: 'SELECT', plain: false, nest: false, supportsSearchPath: false }

const ofSequelize = (transaction: SequelizeInternals): OrmTransaction => ({
  isOpen: () => transaction.finished === undefined,
  select: (text, bind) => transaction.sequelize.query(text, { ...SEQUELIZE_OPTIONS, bind, transaction }),
})

interface PgPromiseTask {
  readonly ctx?: { readonly inTransaction: boolean; readonly finish?: unknown }
  any(query: { readonly text: string; readonly values: unknown[] }): Promise<Rows>
}

const ofPgPromise = (task: PgPromiseTask): OrmTransaction => ({
  isOpen: () => task.ctx?.inTransaction === true && task.ctx.finish === undefined,
  // In this form, the values are sent as parameters. Otherwise pg-promise would format them into the text.
  select: (text, values) => task.any({ text, values }),
})

interface TypeOrmQueryRunner {
  readonly isReleased: boolean
  readonly isTransactionActive: boolean
  query(text: string, values: unknown[]): Promise<Rows>
}

/** An `EntityManager`, or a `DataSource`, which has no query runner. */
interface TypeOrmManager {
  readonly queryRunner?: TypeOrmQueryRunner
}

const ofTypeOrm = (runner: TypeOrmQueryRunner | undefined): OrmTransaction => ({
  isOpen: () => runner?.isTransactionActive === true && !runner.isReleased,
  select: (text, values) => runner!.query(text, values),
})

export interface PostgresJsTransaction {
  readonly unsafe: (text: string, values?: never[]) => PromiseLike<readonly unknown[]>
}

const ofPostgresJs = (sql: PostgresJsTransaction): OrmTransaction => ({
  // A reserved connection may be in a transaction too, so only the server can tell.
  isOpen: () => true,
  select: async (text, values) => (await sql.unsafe(text, values as never[])) as Rows,
})

const PARAMETER = /\$(\d+)/g

/** Splits a statement like a tagged template. It must have no `$` or `?` in a literal, which holds for Dure's. */
function splitAtParameters(
  text: string,
  values: readonly unknown[],
): { readonly strings: readonly string[]; readonly parameters: readonly unknown[] } {
  return {
    strings: text.split(/\$\d+/),
    parameters: Array.from(text.matchAll(PARAMETER), ([, number]) => values[Number(number) - 1]),
  }
}
