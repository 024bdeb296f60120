import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { Dure, sqlSessionsOf } from '../../src/dure.ts'
import { SqlSession } from '../../src/engines/outside/servers/sql-sessions.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROUNDS = { full: 21, normal: 11, quick: 3 } as const
const CALLS = 2_000
const AT_ONCE = 10
const SHARDS = ['a', 'b', 'c']
const ROWS = 10_000
const NEWEST = 'select * from line order by id desc limit 20'
const NEWEST_SOME = 'select * from line order by id desc limit $1'
/** From a write to the read of the same visitor: in one request, and in the next one. */
const PAUSES_MS = [0, 20]
const VISITORS = 100
const VISITS_EACH = 10

/** What runs `CALLS` times in each round. */
type Call = (i: number) => Promise<unknown>

interface Measured {
  readonly what: string
  /** Of this process, without what the servers take, in the best round: whatever else runs on the machine only ever slows one down. */
  readonly processorMicroseconds: number
  readonly milliseconds: number
}

/** Pools of `dure.databases` beside bare ones of `pg`, on the same servers. */
export async function databases(settings: Settings): Promise<Report> {
  await using servers = await testPostgres({ replicas: 1 })
  const [primary, replica] = servers.urls as [string, string]
  const { clock, timer } = nodeTime
  await using dure = new Dure(
    new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })),
  )
  await using db = dure.databases({ primary, replicas: [replica], waitMs: 1_000 })
  const bare = {
    primary: new pg.Pool({ connectionString: primary }),
    replica: new pg.Pool({ connectionString: replica }),
  }
  await bare.primary.query('create table line (id int primary key, text text)')

  const addresses = SHARDS.map((name) => [name, primary.replace('/postgres', `/${name}`)] as const)
  for (const name of SHARDS) await bare.primary.query(`create database ${name}`)
  await using shards = dure.databases({ shards: Object.fromEntries(addresses) })
  await shards.each(({ pool }) =>
    pool.query(`create table line as select id, 'x' as text from generate_series(1, ${ROWS}) id`),
  )
  await shards.each(({ pool }) => pool.query('create index on line (id)'))
  const each = addresses.map(([, connectionString]) => new pg.Pool({ connectionString }))

  const read =
    (pool: pg.Pool): Call =>
    (i) =>
      pool.query('select text from line where id = $1', [i])
  const add =
    (pool: pg.Pool): Call =>
    (i) =>
      pool.query('insert into line values ($1, $2) on conflict (id) do update set text = $2', [i, 'x'])
  const both =
    (write: pg.Pool, reads: pg.Pool): Call =>
    async (i) => {
      await add(write)(i)
      await read(reads)(i)
    }
  const calls: Readonly<Record<string, Call>> = {
    'read, bare': read(bare.replica),
    'read, Dure': read(db.pool),
    'write and read, bare': both(bare.primary, bare.replica),
    'write and read, Dure': both(db.pool, db.pool),
    // They share this machine, so the slowest of them is waited for while all are asked.
    '20 rows of each of 3 shards, bare': () => Promise.all(each.map((pool) => pool.query(NEWEST))),
    '20 rows of 3 shards, merged by Dure': () =>
      shards.search((pool) => pool.query(NEWEST), { orderBy: 'id desc', limit: 20 }),
    'the same with a parameter, bare': () => Promise.all(each.map((pool) => pool.query(NEWEST_SOME, [20]))),
    'the same with a parameter, Dure': () =>
      shards.search((pool) => pool.query(NEWEST_SOME, [20]), { orderBy: 'id desc', limit: 20 }),
  }
  const found = await measure(calls, settings.rounds ?? ROUNDS[settings.mode])
  const ofReplica = async () => (await db.status())[1]!
  const lines: string[] = []
  for (const pauseMs of PAUSES_MS) {
    const before = await ofReplica()
    const visit = async (i: number) => {
      for (let left = VISITS_EACH; left > 0; left--) {
        await add(db.pool)(i)
        if (pauseMs > 0) await sleep(pauseMs)
        await read(db.pool)(i)
      }
    }
    await Promise.all(
      Array.from({ length: VISITORS }, (_, i) => sqlSessionsOf(dure).run(new SqlSession(), () => visit(i))),
    )
    const { waited, reads } = await ofReplica()
    const all = VISITORS * VISITS_EACH
    const percent = (count: number) => Math.floor((100 * count) / all)
    lines.push(
      `${VISITORS} visitors read ${pauseMs} ms after each write: ${percent(all - (waited! - before.waited!))} % of the reads need no extra round trip for a position, and the replica answers ${percent(reads - before.reads)} %.`,
    )
  }
  await Promise.all([...Object.values(bare), ...each].map((pool) => pool.end()))
  return { benchmark: 'databases', data: found, text: [format(found), '', ...lines].join('\n') }
}

async function measure(calls: Readonly<Record<string, Call>>, rounds: number): Promise<Measured[]> {
  const best = new Map<string, Measured>()
  // One after the other in each round, so that a busy moment of the machine meets all.
  for (let round = 0; round < rounds; round++) {
    for (const [what, call] of Object.entries(calls)) {
      const [began, beganMs] = [process.cpuUsage(), performance.now()]
      const lanes = Array.from({ length: AT_ONCE }, async (_, lane) => {
        for (let i = lane; i < CALLS; i += AT_ONCE) await call(i)
      })
      await Promise.all(lanes)
      const { user, system } = process.cpuUsage(began)
      const known = best.get(what)
      best.set(what, {
        what,
        processorMicroseconds: Math.min((user + system) / CALLS, known?.processorMicroseconds ?? Infinity),
        milliseconds: Math.min(
          ((performance.now() - beganMs) * AT_ONCE) / CALLS,
          known?.milliseconds ?? Infinity,
        ),
      })
    }
  }
  return [...best.values()]
}

function format(found: readonly Measured[]): string {
  const rows = found.map(({ what, processorMicroseconds, milliseconds }) => [
    what,
    formatNumber(processorMicroseconds),
    milliseconds.toFixed(2),
  ])
  const titles = ['call', 'µs of processor time in this process', 'ms until its answer']
  const columns = titles.map((title, i) => ({
    title,
    align: i === 0 ? ('left' as const) : ('right' as const),
  }))
  return formatTable(columns, rows)
}
