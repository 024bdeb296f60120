import { PrismaPg } from '@prisma/adapter-pg'
import { getPrismaClient, type ITXClientDenyList } from '@prisma/client/runtime/client'
import { defineContract, postgresDriver } from '@prisma/orm-postgres/contract-builder'
import prisma8 from '@prisma/orm-postgres/runtime'
import { drizzle } from 'drizzle-orm/node-postgres'
import knex from 'knex'
import { CamelCasePlugin, Kysely, PostgresDialect, sql } from 'kysely'
import pg from 'pg'
import pgPromise from 'pg-promise'
import { Sequelize } from 'sequelize'
import { DataSource } from 'typeorm'
import type { OpenTransaction } from '../../../src/entries/index.ts'

/** An open transaction of some library. Each assignment to `tx` below checks that Dure's types accept it. */
export interface Scope {
  readonly tx: OpenTransaction
  /** Runs SQL through the library's raw call. */
  execute(text: string): PromiseLike<unknown>
  /** Runs `body` in a nested transaction, which is rolled back if it throws. */
  nested(body: Body): Promise<unknown>
}

type Body = (scope: Scope) => Promise<unknown>

export interface Library {
  /** Calls `use` with each of the library's objects that can run SQL but is not a transaction. */
  forEachRoot(use: (root: unknown) => Promise<void>): Promise<void>
  transaction(body: Body): Promise<unknown>
  close(): Promise<unknown>
}

const roots =
  (...all: readonly unknown[]): Library['forEachRoot'] =>
  async (use) => {
    for (const root of all) await use(root)
  }

/** The scope of a library that has no callback for nested transactions. */
function withSavepoints(tx: OpenTransaction, execute: Scope['execute']): Scope {
  const scope: Scope = {
    tx,
    execute,
    async nested(body) {
      await execute('savepoint nested')
      try {
        return await body(scope)
      } catch (error) {
        await execute('rollback to savepoint nested')
        throw error
      }
    },
  }
  return scope
}

function openPg(url: string): Library {
  const pool = new pg.Pool({ connectionString: url })
  return {
    forEachRoot: roots(pool),
    async transaction(body) {
      const client = await pool.connect()
      try {
        await client.query('begin')
        await body(withSavepoints(client, (text) => client.query(text)))
        await client.query('commit')
      } catch (error) {
        await client.query('rollback')
        throw error
      } finally {
        client.release()
      }
    },
    close: () => pool.end(),
  }
}

function openDrizzle(url: string): Library {
  const db = drizzle(url)
  const scopeOf = (tx: Parameters<Parameters<typeof db.transaction>[0]>[0]): Scope => ({
    tx,
    execute: (text) => tx.execute(text),
    nested: (body) => tx.transaction((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.transaction((tx) => body(scopeOf(tx))),
    close: () => db.$client.end(),
  }
}

function openKnex(url: string): Library {
  const db = knex({ client: 'pg', connection: url })
  const scopeOf = (tx: knex.Knex.Transaction): Scope => ({
    tx,
    execute: (text) => tx.raw(text),
    nested: (body) => tx.transaction((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.transaction((tx) => body(scopeOf(tx))),
    close: () => db.destroy(),
  }
}

function openKysely(url: string): Library {
  const dialect = new PostgresDialect({ pool: new pg.Pool({ connectionString: url }) })
  const db = new Kysely({ dialect, plugins: [new CamelCasePlugin({ upperCase: true })] })
  return {
    forEachRoot: roots(db),
    transaction: (body) =>
      db.transaction().execute((tx) => body(withSavepoints(tx, (text) => sql.raw(text).execute(tx)))),
    close: () => db.destroy(),
  }
}

function openPgPromise(url: string): Library {
  const db = pgPromise()(url)
  const scopeOf = (tx: pgPromise.ITask<object>): Scope => ({
    tx,
    execute: (text) => tx.any(text),
    nested: (body) => tx.tx((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: (use) => use(db).then(() => db.task(use)),
    transaction: (body) => db.tx((tx) => body(scopeOf(tx))),
    close: () => db.$pool.end(),
  }
}

async function openPostgresJs(url: string): Promise<Library> {
  const { default: postgres } = await import('postgres')
  const db = postgres(url, { onnotice: () => undefined })
  const scopeOf = (tx: import('postgres').TransactionSql): Scope => ({
    tx,
    execute: (text) => tx.unsafe(text),
    nested: (body) => tx.savepoint((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.begin((tx) => body(scopeOf(tx))),
    close: () => db.end(),
  }
}

/** Builds the client as the output of `prisma generate` does. That command would download its engines from Prisma. */
function openPrisma7(url: string): Library {
  const compiler = '@prisma/client/runtime/query_compiler_fast_bg.postgresql'
  const PrismaClient = getPrismaClient({
    activeProvider: 'postgresql',
    clientVersion: '7',
    engineVersion: '',
    previewFeatures: [],
    inlineSchema: 'datasource db {\n  provider = "postgresql"\n}\n',
    runtimeDataModel: { models: {}, enums: {}, types: {} },
    parameterizationSchema: { strings: [], graph: 'AAAAAA' },
    compilerWasm: {
      importName: './query_compiler_fast_bg.js',
      getRuntime: () => import(`${compiler}.mjs`),
      async getQueryCompilerWasmModule() {
        const { wasm } = await import(`${compiler}.wasm-base64.mjs`)
        return new (Reflect.get(globalThis, 'WebAssembly').Module)(Buffer.from(wasm, 'base64'))
      },
    },
  })
  const db = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) })
  type Transaction = Omit<typeof db, ITXClientDenyList>
  const scopeOf = (tx: Transaction): Scope => ({
    tx,
    execute: (text) => tx.$executeRawUnsafe(text),
    nested: (body) => tx.$transaction((inner: Transaction) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.$transaction((tx: Transaction) => body(scopeOf(tx)), { timeout: 60_000 }),
    close: () => db.$disconnect(),
  }
}

function openPrisma8(url: string): Library {
  const contract = defineContract({ requiredCapabilities: [...postgresDriver] }, () => ({ models: {} }))
  const db = prisma8({ url, contract })
  const scopeOf = (tx: Parameters<Parameters<typeof db.transaction>[0]>[0]): Scope => ({
    tx,
    execute: (text) =>
      tx.execute(
        tx.raw
          .sql(Object.assign([text], { raw: [text] }))
          .affectedCount()
          .build(),
      ),
    nested: (body) => tx.transaction((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.transaction((tx) => body(scopeOf(tx))),
    close: () => db.close(),
  }
}

function openSequelize(url: string): Library {
  const db = new Sequelize(url, { logging: false, query: { plain: true } })
  const scopeOf = (transaction: import('sequelize').Transaction): Scope => ({
    tx: transaction,
    execute: (text) => db.query(text, { transaction }),
    nested: (body) => db.transaction({ transaction }, (inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db),
    transaction: (body) => db.transaction((tx) => body(scopeOf(tx))),
    close: () => db.close(),
  }
}

async function openTypeOrm(url: string, passed: 'manager' | 'runner'): Promise<Library> {
  const db = await new DataSource({ type: 'postgres', url }).initialize()
  const scopeOf = (manager: typeof db.manager): Scope => ({
    tx: passed === 'manager' ? manager : manager.queryRunner!,
    execute: (text) => manager.query(text),
    nested: (body) => manager.transaction((inner) => body(scopeOf(inner))),
  })
  return {
    forEachRoot: roots(db, db.manager, db.createQueryRunner()),
    transaction: (body) => db.transaction((manager) => body(scopeOf(manager))),
    close: () => db.destroy(),
  }
}

export const libraries: Readonly<Record<string, (url: string) => Library | Promise<Library>>> = {
  pg: openPg,
  Drizzle: openDrizzle,
  Knex: openKnex,
  Kysely: openKysely,
  'pg-promise': openPgPromise,
  'postgres.js': openPostgresJs,
  'Prisma 7': openPrisma7,
  'Prisma 8': openPrisma8,
  Sequelize: openSequelize,
  'TypeORM EntityManager': (url) => openTypeOrm(url, 'manager'),
  'TypeORM QueryRunner': (url) => openTypeOrm(url, 'runner'),
}
