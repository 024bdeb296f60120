import pg from 'pg'
import type { Queue } from '../../src/entries/index.ts'
import { openAt } from '../contenders/dure/open-at.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { median } from '../measurement/median.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { formatFigures } from './postgres.ts'
import { cpuMsOf } from './postgres-backlog.ts'
import type { Figure } from './postgres-jobs.ts'

export const HISTORY_LOADS = {
  newest: 'the newest 10 of 10,000 ended jobs, CPU',
  newestOfMany: 'the newest 10 of 100,000 ended jobs, CPU',
  drain: 'drain of 10,000 jobs with history, CPU',
} as const

const SIZES = { jobs: 10_000, drains: 10, lists: 15, queries: 3 }
const QUICK_SIZES = { jobs: 1_000, drains: 2, lists: 3, queries: 1 }
const PAGE = 10
const CONCURRENCY = 64
const CALL = { timeoutMs: 600_000 }
const NEWEST_SQL = `select * from dure.jobs where queue = 'without' order by ended_at desc limit ${PAGE}`

/** What the history of a queue costs, and what reading a page of it costs. CPU time is that of the client and the server. */
export async function postgresHistory(settings: Settings): Promise<Report> {
  const figures = await measureHistory(settings)
  return { benchmark: 'postgres-history', data: figures, text: formatFigures(figures) }
}

export async function measureHistory({ mode, progress }: Settings): Promise<Figure[]> {
  if (process.platform !== 'linux')
    throw new CannotRun("the server's CPU time is read from /proc, which needs Linux")
  const sizes = mode === 'quick' ? QUICK_SIZES : SIZES
  await using server = await startPostgres()
  const url = server.urls[0]!
  // Otherwise a figure would include whichever vacuum happens to run during it.
  await execute(url, 'alter system set autovacuum = off')
  await execute(url, 'select pg_reload_conf()')
  await using dure = await openAt(url)
  const pid = await postmasterPid(url)
  const queues = {
    Dure: dure.queue('with', { history: true }),
    'Dure without history': dure.queue('without'),
  }
  const figures: Figure[] = []
  const report = (load: string, library: string, timesMs: readonly number[]): void => {
    figures.push({ load, library, unit: 'ms', value: median(timesMs) })
    progress(`${load}, ${library}: ${formatNumber(median(timesMs))} ms`)
  }
  const repeated = async (count: number, read: () => Promise<number>): Promise<number[]> => {
    const timesMs: number[] = []
    while (timesMs.length < count) timesMs.push(await cpuMsOf(pid, read, PAGE))
    return timesMs
  }
  const list = async (): Promise<number> =>
    (await Array.fromAsync(queues.Dure.list({ state: 'done', newestFirst: true, limit: PAGE }))).length

  const drainsMs = { Dure: [] as number[], 'Dure without history': [] as number[] }
  const libraries = Object.keys(queues) as (keyof typeof queues)[]
  for (let round = 0; round < sizes.drains; round++) {
    for (const library of round % 2 === 0 ? libraries : libraries.toReversed()) {
      const data = Array.from({ length: sizes.jobs }, (_, photo) => ({ photo, size: 'thumbnail' }))
      await queues[library].addMany(data, CALL)
      await execute(url, 'vacuum analyze')
      drainsMs[library].push(await cpuMsOf(pid, () => drain(queues[library], sizes.jobs), sizes.jobs))
    }
    if (round > 0) continue
    report(HISTORY_LOADS.newest, 'Dure', await repeated(sizes.lists, list))
    const client = new pg.Client(url)
    await client.connect()
    await using _ending = { [Symbol.asyncDispose]: () => client.end() }
    const query = async (): Promise<number> => (await client.query(NEWEST_SQL)).rows.length
    report(HISTORY_LOADS.newest, 'dure.jobs', await repeated(sizes.queries, query))
  }
  report(HISTORY_LOADS.newestOfMany, 'Dure', await repeated(sizes.lists, list))
  for (const library of libraries) report(HISTORY_LOADS.drain, library, drainsMs[library])
  return figures
}

/** Runs this many jobs, waits until their outcomes are stored, and returns how many have run. */
async function drain(queue: Queue<unknown>, jobs: number): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<void>()
  let count = 0
  const worker = await queue.work(() => void (++count === jobs && resolve()), { concurrency: CONCURRENCY })
  await promise
  await worker.close()
  return count
}
