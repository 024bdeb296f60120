import { randomUUID } from 'node:crypto'
import { dialects, newDure, type ShardServer } from '../../test/sql/shard-servers.ts'
import { type Call, type Paired, pairedTurns, warmUp } from '../measurement/paired-turns.ts'
import { formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const PAIRS = { full: 1_000, normal: 250, quick: 30 } as const
const WARM_UP_MS = { full: 3_000, normal: 1_000, quick: 200 } as const
const TURN_MS = 10
const IDS = Array.from({ length: 1_000 }, () => randomUUID())

/** `rowId` gives the shard key of the rows that `on(id)` inserts. */
const INSERTS = [
  { what: 'one row', rows: 1, rowId: (id: string) => id },
  { what: '100 rows', rows: 100, rowId: (id: string) => id },
  { what: 'one row of another id', rows: 1, rowId: () => IDS[0]! },
] as const

interface Compared extends Paired {
  readonly server: string
  readonly what: string
}

/** Compares inserts through `on(id)` into a table with a write check, and into one without. */
export async function shardInserts(settings: Settings): Promise<Report> {
  const compared: Compared[] = []
  for (const { name, isInstalled, start } of dialects) {
    if (!isInstalled()) continue
    await using cleanup = new AsyncDisposableStack()
    compared.push(...(await compare(name, await start(cleanup), settings)))
  }
  const titles = ['server', 'insert', 'unchecked, ms', 'checked, ms', 'median of pairs (95 %)']
  const text = formatTable(
    titles.map((title, i) => ({ title, align: i < 2 ? 'left' : 'right' })),
    compared.map(({ server, what, milliseconds, median, interval }) => [
      server,
      what,
      ...milliseconds.map((each) => each.toFixed(3)),
      `${median.toFixed(2)} (${interval.map((each) => each.toFixed(2)).join(' to ')})`,
    ]),
  )
  return { benchmark: 'shard-inserts', data: { compared }, text }
}

async function compare(name: string, server: ShardServer, settings: Settings): Promise<readonly Compared[]> {
  const database = await server.create()
  const create = (table: string) =>
    database.query(`create table ${table} (customer varchar(36), text varchar(20));
      create index ${table}_customer on ${table} (customer)`)
  await using dure = newDure()
  await using shop = server.open(dure, { a: database.url })
  await create('checked')
  await shop.rebalance({ checked: 'customer' })
  await create('unchecked')

  const compared: Compared[] = []
  for (const { what, rows, rowId } of INSERTS) {
    const insertInto = (table: string): Call => {
      let count = 0
      return () => {
        const id = IDS[count++ % IDS.length]!
        return shop.on(id, `insert into ${table} values ${Array(rows).fill(`('${rowId(id)}', 'x')`)}`)
      }
    }
    const sides = [insertInto('unchecked'), insertInto('checked')] as const
    await warmUp(sides, WARM_UP_MS[settings.mode], 1)
    const turns = { inFlight: 1, pairs: settings.rounds ?? PAIRS[settings.mode], turnMs: TURN_MS }
    compared.push({ server: name, what, ...(await pairedTurns(sides, turns)) })
    settings.progress(`${name}, ${what}: ${compared.at(-1)!.median.toFixed(2)}`)
  }
  return compared
}
