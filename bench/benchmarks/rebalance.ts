import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import mysql from 'mysql2/promise'
import pg from 'pg'
import { type Dure, open } from '../../src/entries/index.ts'
import { testMariadb } from '../../src/proof/clusters/mariadb/test-mariadb.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROWS = { full: 1_000_000, normal: 1_000_000, quick: 100_000 } as const
const ROUNDS = { full: 5, normal: 3, quick: 1 } as const
const ROWS_PER_CUSTOMER = 10
const WRITE_INTERVAL_MS = 50
const SCHEMA =
  'create table orders (customer int, place int, note varchar(100), primary key (customer, place))'

interface Shop extends AsyncDisposable {
  readonly on: (customer: number, text: string) => Promise<unknown>
  readonly rebalance: () => Promise<void>
}

interface Server {
  /** Creates an empty database, runs the statements in it, and returns its URL. */
  readonly create: (name: string, statements: readonly string[]) => Promise<string>
  readonly fill: (rows: number) => readonly string[]
  readonly open: (dure: Dure, shards: Record<string, string>) => Shop
}

interface Round {
  readonly longestWriteMs: number
  readonly totalMs: number
  readonly writes: number
  readonly retries: number
}

/** Adds a second shard to a database of a million rows, under steady writes. */
export const rebalance = (settings: Settings) => measure('rebalance', startPostgres, settings)
export const rebalanceOnMariadb = (settings: Settings) => measure('rebalance-mariadb', startMariadb, settings)

async function measure(
  benchmark: string,
  start: (cleanup: AsyncDisposableStack) => Promise<Server>,
  settings: Settings,
): Promise<Report> {
  const rounds: Round[] = []
  while (rounds.length < (settings.rounds ?? ROUNDS[settings.mode])) {
    await using cleanup = new AsyncDisposableStack()
    const server = await start(cleanup)
    const rows = ROWS[settings.mode]
    const shards = {
      a: await server.create('shard_a', [SCHEMA, ...server.fill(rows)]),
      b: await server.create('shard_b', [SCHEMA]),
    }
    const dure = cleanup.use(
      await open({ directory: join(settings.directory, `${benchmark}-${rounds.length}`) }),
    )
    // The operator has its own pools, as another process would.
    const [shop, operator] = [cleanup.use(server.open(dure, shards)), cleanup.use(server.open(dure, shards))]
    await shop.on(0, 'select 1')
    rounds.push(await underWrites(shop, rows / ROWS_PER_CUSTOMER, operator.rebalance))
    settings.progress(`${benchmark}: round ${rounds.length} took ${Math.round(rounds.at(-1)!.totalMs)} ms`)
  }
  const titles = ['longest write, ms', 'total time, ms', 'writes', 'retries']
  const text = formatTable(
    titles.map((title) => ({ title, align: 'right' as const })),
    rounds.map((round) =>
      [round.longestWriteMs, round.totalMs, round.writes, round.retries].map((each) => each.toFixed(0)),
    ),
  )
  return { benchmark, data: rounds, text }
}

/** Starts inserts at a fixed rate, without waiting for earlier ones. The time of a write includes its retries. */
async function underWrites(shop: Shop, customers: number, run: () => Promise<void>): Promise<Round> {
  let retries = 0
  const write = async (i: number): Promise<number> => {
    const customer = (i * 7_919) % customers
    const startMs = performance.now()
    for (;;) {
      try {
        await shop.on(customer, `insert into orders values (${customer}, ${ROWS_PER_CUSTOMER + i}, 'tea')`)
        return performance.now() - startMs
      } catch (error) {
        if ((error as { readonly retryable?: boolean }).retryable !== true) throw error
        retries++
        await sleep(WRITE_INTERVAL_MS)
      }
    }
  }
  const writes: Promise<number>[] = []
  const timer = setInterval(() => writes.push(write(writes.length)), WRITE_INTERVAL_MS)
  const startMs = performance.now()
  await run().finally(() => clearInterval(timer))
  const totalMs = performance.now() - startMs
  return { longestWriteMs: Math.max(...(await Promise.all(writes))), totalMs, writes: writes.length, retries }
}

async function startPostgres(cleanup: AsyncDisposableStack): Promise<Server> {
  const admin = cleanup.use(await testPostgres()).urls[0]!
  const run = async (url: string, statements: readonly string[]) => {
    const client = new pg.Client(url)
    await client.connect()
    for (const statement of statements) await client.query(statement)
    await client.end()
    return url
  }
  return {
    async create(name, statements) {
      await run(admin, [`create database ${name}`])
      return run(admin.replace(/postgres$/, name), statements)
    },
    fill: (rows) => [
      `insert into orders select n / ${ROWS_PER_CUSTOMER}, n % ${ROWS_PER_CUSTOMER}, md5(n::text) from generate_series(0, ${rows - 1}) n`,
      'vacuum analyze orders',
    ],
    open(dure, shards) {
      const shop = dure.databases({ shards })
      return {
        on: (customer, text) => shop.on(customer).pool.query(text),
        rebalance: () => shop.rebalance({ orders: 'customer' }),
        [Symbol.asyncDispose]: () => shop.close(),
      }
    },
  }
}

async function startMariadb(cleanup: AsyncDisposableStack): Promise<Server> {
  const server = cleanup.use(await testMariadb())
  await server.query('1', "grant all on `shard%`.* to app@'127.0.0.1'")
  return {
    async create(name, statements) {
      await server.query('1', `create database ${name}`)
      const url = server.urls[0]!.replace(/app$/, name)
      const client = await mysql.createConnection(url)
      for (const statement of statements) await client.query(statement)
      await client.end()
      return url
    },
    fill: (rows) => [
      `insert into orders select seq div ${ROWS_PER_CUSTOMER}, seq % ${ROWS_PER_CUSTOMER}, md5(seq) from seq_0_to_${rows - 1}`,
      'analyze table orders',
    ],
    open(dure, shards) {
      const shop = dure.databases({ kind: 'mariadb', shards })
      return {
        on: (customer, text) => shop.on(customer).pool.promise().query(text),
        rebalance: () => shop.rebalance({ orders: 'customer' }),
        [Symbol.asyncDispose]: () => shop.close(),
      }
    },
  }
}
