import { join } from 'node:path'
import mysql from 'mysql2/promise'
import pg from 'pg'
import { mariadb, postgres } from '../../src/entries/databases.ts'
import { open } from '../../src/entries/index.ts'
import { testMariadb } from '../../src/proof/clusters/mariadb/test-mariadb.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROUNDS = { full: 41, normal: 21, quick: 5 } as const
const TRANSACTIONS = 100
const AT_ONCE = [1, 4]

/** Changes both databases. */
type Transaction = (id: string) => Promise<unknown>

interface Measured {
  readonly what: string
  readonly atOnce: number
  readonly medianMs: number
}

/** Compares one transaction over PostgreSQL and MariaDB with two separate, sequential commits. */
export async function twoDatabases(settings: Settings): Promise<Report> {
  await using shopServer = await testPostgres()
  await using bankServer = await testMariadb()
  const [[shopUrl], [bankUrl]] = [shopServer.urls as [string], bankServer.urls as [string]]
  await using cleanup = new AsyncDisposableStack()
  const shop = cleanup.adopt(new pg.Pool({ connectionString: shopUrl }), (pool) => pool.end())
  const bank = cleanup.adopt(mysql.createPool(bankUrl), (pool) => pool.end())
  await shop.query('create table orders (id text primary key)')
  await bank.query('create table payments (id varchar(40) primary key)')
  const dure = cleanup.use(await open({ directory: join(settings.directory, 'store') }))
  const both = cleanup.use(dure.databases({ shop: postgres(shopUrl), bank: mariadb(bankUrl) }))

  const contenders: Readonly<Record<string, Transaction>> = {
    'two separate commits': (id) => byHand(shop, bank, id),
    'one Dure transaction': (id) =>
      both.transact(async ({ shop, bank }) => {
        await shop.query('insert into orders values ($1)', [id])
        await bank.query('insert into payments values (?)', [id])
      }),
  }
  const found: Measured[] = []
  for (const atOnce of AT_ONCE) {
    const tookMs = new Map<string, number[]>(Object.keys(contenders).map((what) => [what, []]))
    const rounds = settings.rounds ?? ROUNDS[settings.mode]
    // The first round opens connections.
    for (let round = 0; round <= rounds; round++) {
      for (const [what, run] of Object.entries(contenders)) {
        const times = await measure(run, `${what} ${atOnce} ${round}`, atOnce)
        if (round > 0) tookMs.get(what)!.push(median(times))
      }
    }
    // Takes the best round, because other load on the machine can only slow a round down.
    for (const [what, times] of tookMs) found.push({ what, atOnce, medianMs: Math.min(...times) })
  }
  return { benchmark: 'two-databases', data: found, text: format(found) }
}

async function byHand(shop: pg.Pool, bank: mysql.Pool, id: string): Promise<void> {
  const [order, payment] = await Promise.all([shop.connect(), bank.getConnection()])
  await order.query('begin')
  await payment.beginTransaction()
  await order.query('insert into orders values ($1)', [id])
  await payment.execute('insert into payments values (?)', [id])
  await order.query('commit')
  await payment.commit()
  order.release()
  payment.release()
}

async function measure(run: Transaction, name: string, atOnce: number): Promise<number[]> {
  const times: number[] = []
  const lanes = Array.from({ length: atOnce }, async (_, lane) => {
    for (let i = lane; i < TRANSACTIONS; i += atOnce) {
      const beganMs = performance.now()
      await run(`${name} ${i}`)
      times.push(performance.now() - beganMs)
    }
  })
  await Promise.all(lanes)
  return times
}

function format(found: readonly Measured[]): string {
  const rows = found.map(({ what, atOnce, medianMs }) => {
    const byHand = found.find((each) => each.atOnce === atOnce)!
    return [what, String(atOnce), medianMs.toFixed(2), `${formatNumber(medianMs / byHand.medianMs)} ×`]
  })
  const columns = ['', 'at once', 'median ms', 'relative time'].map((title, i) => ({
    title,
    align: i === 0 ? ('left' as const) : ('right' as const),
  }))
  return formatTable(columns, rows)
}
