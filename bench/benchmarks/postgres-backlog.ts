import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { openAt } from '../contenders/dure/open-at.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { startPgBoss } from '../contenders/postgres/pg-boss-queues.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { StatementCounter } from '../measurement/statement-counter.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { formatFigures } from './postgres.ts'
import type { Figure } from './postgres-jobs.ts'

export const BACKLOG_LOADS = {
  count: 'count() of 100,000 jobs, CPU',
  clear: 'clear() of 100,000 jobs, CPU',
  idle: 'idle statements a second, 3 clients with 50 queues each',
} as const

const SIZES = { jobs: 100_000, counts: 15, idleMs: 30_000 }
const QUICK_SIZES = { jobs: 5_000, counts: 3, idleMs: 2_000 }
const JOBS_PER_ADD = 5_000
const CLIENTS = 3
const QUEUES = 50
const SETTLING_MS = 5_000
const CALL = { timeoutMs: 600_000 }
const PLAIN_COUNT = 'select count(*) from dure.entry where key >= $1 and key < $2'

type Sizes = typeof SIZES

/** The cost of counting and clearing a backlog, and of idle workers. CPU time is that of the client and the server. */
export async function postgresBacklog(settings: Settings): Promise<Report> {
  const figures = await measureBacklog(settings)
  return { benchmark: 'postgres-backlog', data: figures, text: formatFigures(figures) }
}

export async function measureBacklog({ mode, progress }: Settings): Promise<Figure[]> {
  if (process.platform !== 'linux')
    throw new CannotRun("the server's CPU time is read from /proc, which needs Linux")
  const figures: Figure[] = []
  for (const measure of [measureDure, measurePgBoss]) {
    await using server = await startPostgres()
    const url = server.urls[0]!
    // Otherwise a figure would include whichever vacuum happens to run during it.
    await execute(url, 'alter system set autovacuum = off')
    await execute(url, 'select pg_reload_conf()')
    for await (const figure of measure(url, mode === 'quick' ? QUICK_SIZES : SIZES)) {
      progress(`${figure.load}, ${figure.library}: ${formatNumber(figure.value)} ${figure.unit}`)
      figures.push(figure)
    }
  }
  return figures
}

async function* measureDure(url: string, sizes: Sizes): AsyncGenerator<Figure> {
  {
    await using cleanup = new AsyncDisposableStack()
    for (let client = 0; client < CLIENTS; client++) {
      const dure = cleanup.use(await openAt(url))
      for (let queue = 0; queue < QUEUES; queue++) await dure.queue(`idle-${queue}`).work(() => {})
    }
    yield await idleStatements('Dure', sizes)
  }
  await using dure = await openAt(url)
  const queue = dure.queue('backlog')
  for (const batch of batchesOf(sizes)) await queue.addMany(batch, CALL)
  await execute(url, 'vacuum analyze')
  const client = new pg.Client(url)
  await client.connect()
  await using _ending = { [Symbol.asyncDispose]: () => client.end() }
  const pid = await postmasterPid(url)
  const bounds = ['\0', '\x01'].map((end) => Buffer.from(`+queue\0backlog\0job${end}`))
  const counters = {
    Dure: async () => (await queue.count(CALL)).waiting,
    'plain SQL': async () => Number((await client.query(PLAIN_COUNT, bounds)).rows[0].count),
  }
  for (const [library, count] of Object.entries(counters)) {
    const timesMs: number[] = []
    while (timesMs.length < sizes.counts) timesMs.push(await cpuMsOf(pid, count, sizes.jobs))
    yield { load: BACKLOG_LOADS.count, unit: 'ms', library, value: median(timesMs) }
  }
  const value = await cpuMsOf(pid, () => queue.clear(CALL), sizes.jobs)
  yield { load: BACKLOG_LOADS.clear, unit: 'ms', library: 'Dure', value }
}

async function* measurePgBoss(url: string, sizes: Sizes): AsyncGenerator<Figure> {
  const start = async (cleanup: AsyncDisposableStack) =>
    cleanup.adopt(await startPgBoss({ connectionString: url }), (boss) => boss.stop({ graceful: false }))
  {
    await using cleanup = new AsyncDisposableStack()
    for (let client = 0; client < CLIENTS; client++) {
      const boss = await start(cleanup)
      for (let queue = 0; queue < QUEUES; queue++) {
        await boss.createQueue(`idle-${queue}`, {})
        await boss.work(`idle-${queue}`, {}, async () => {})
      }
    }
    yield await idleStatements('pg-boss', sizes)
  }
  await using cleanup = new AsyncDisposableStack()
  const boss = await start(cleanup)
  await boss.createQueue('backlog', {})
  for (const batch of batchesOf(sizes))
    await boss.insert(
      'backlog',
      batch.map((data) => ({ data })),
    )
  await execute(url, 'vacuum analyze')
  const value = await cpuMsOf(await postmasterPid(url), () => boss.deleteQueuedJobs('backlog'), sizes.jobs)
  yield { load: BACKLOG_LOADS.clear, unit: 'ms', library: 'pg-boss', value }
}

function* batchesOf({ jobs }: Sizes): Generator<object[]> {
  for (let first = 0; first < jobs; first += JOBS_PER_ADD)
    yield Array.from({ length: JOBS_PER_ADD }, (_, at) => ({ photo: first + at, size: 'thumbnail' }))
}

/** The CPU time of one call, in this process and in the server. The call must report all the jobs. */
export async function cpuMsOf(pid: number, call: () => Promise<number>, jobs: number): Promise<number> {
  const serverMs = treeCpuTimeMs(pid)!
  const before = process.cpuUsage()
  const found = await call()
  const { user, system } = process.cpuUsage(before)
  if (found !== jobs) throw new Error(`the call reported ${found} of ${jobs} jobs`)
  return (user + system) / 1_000 + treeCpuTimeMs(pid)! - serverMs
}

async function idleStatements(library: string, { idleMs }: Sizes): Promise<Figure> {
  await sleep(SETTLING_MS)
  using statements = new StatementCounter()
  await sleep(idleMs)
  return {
    load: BACKLOG_LOADS.idle,
    unit: 'statements/s',
    library,
    value: statements.count / (idleMs / 1_000),
  }
}
