import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import pg from 'pg'
import { openStores } from '../../src/app/stores/open-stores.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { execute } from '../contenders/postgres/execute.ts'
import {
  type OrderApplication,
  onManyStores,
  onOneStore,
  STORE_COUNT,
  serversOf,
} from '../contenders/postgres/order-application.ts'
import { startSlowPostgres } from '../contenders/postgres/slow-flush.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { median, medianRatio } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const SERVER_COUNT = 4
const TENANTS = 1_000
const PRODUCERS = 8
const CONCURRENCY = 10
const ORDERS = { quick: 400, normal: 2_000, full: 10_000 } as const
const PENDING_JOBS = { quick: 10_000, normal: 100_000, full: 100_000 } as const
const FLUSH_MS = 50
const RATE_MS = 5_000
/** More than either side can confirm while it is measured. */
const BACKLOG = 16_000
/** Longer than pg keeps an unused connection. */
const IDLE_MS = 12_000
const DRAIN_MS_MAX = 300_000

interface Comparison {
  readonly figure: string
  /** One value for each round. */
  readonly stores: readonly number[]
  readonly beside?: readonly number[]
}

/** The servers share this machine's cores, so this shows how the work divides, and not the throughput of four machines. */
export async function postgresServers({ mode, rounds = 3, progress }: Settings): Promise<Report> {
  const data: Comparison[] = []
  const measurements = [
    () => movePause(PENDING_JOBS[mode], rounds),
    () => busiestCpu('order as it arrives', placeOrders, ORDERS[mode], rounds),
    () => busiestCpu('job of a backlog', drainBacklog, 2 * ORDERS[mode], rounds),
    () => confirmedRate(CONCURRENCY, rounds),
    () => confirmedRate(CONCURRENCY * STORE_COUNT, rounds),
    idleConnections,
  ]
  for (const measure of measurements) {
    data.push(await measure())
    progress(JSON.stringify(data.at(-1)))
  }
  const text = formatTable(
    [
      { title: `${STORE_COUNT} stores on ${SERVER_COUNT} servers`, align: 'left' },
      ...['Stores', 'Beside', 'Ratio'].map((title) => ({ title, align: 'right' as const })),
    ],
    data.map(({ figure, stores, beside }) => [
      figure,
      formatNumber(median(stores)),
      ...(beside === undefined
        ? ['', '']
        : [formatNumber(median(beside)), `${medianRatio(stores, beside).toFixed(2)}×`]),
    ]),
  )
  return { benchmark: 'postgres-servers', data, text }
}

async function startServers(count: number, start: () => Promise<string>): Promise<string[]> {
  const urls: string[] = []
  while (urls.length < count) urls.push(await start())
  return urls
}

const startPlainServers = (cleanup: AsyncDisposableStack, count: number): Promise<string[]> =>
  startServers(count, async () => cleanup.use(await startPostgres()).urls[0]!)

type Load = (application: OrderApplication, orders: number) => Promise<void>

async function busiestCpu(unit: string, load: Load, orders: number, rounds: number): Promise<Comparison> {
  await using cleanup = new AsyncDisposableStack()
  const [single, ...urls] = await startPlainServers(cleanup, 1 + SERVER_COUNT)
  const [one, many] = [
    await onOneStore(cleanup, single!, PRODUCERS + CONCURRENCY),
    await onManyStores(cleanup, urls, PRODUCERS + CONCURRENCY),
  ]
  const cpuPerOrder = async (application: OrderApplication, servers: readonly string[]): Promise<number> => {
    const pids = await Promise.all(servers.map(postmasterPid))
    const before = pids.map(cpuMsOf)
    await load(application, orders)
    return Math.max(...pids.map((pid, i) => cpuMsOf(pid) - before[i]!)) / orders
  }
  for (const application of [one, many]) {
    await application.work(CONCURRENCY)
    await load(application, orders)
  }
  const [stores, beside]: [number[], number[]] = [[], []]
  while (stores.length < rounds) {
    beside.push(await cpuPerOrder(one, [single!]))
    stores.push(await cpuPerOrder(many, urls))
  }
  return { figure: `CPU ms of the busiest server per ${unit}, beside one store`, stores, beside }
}

function cpuMsOf(pid: number): number {
  const cpuMs = treeCpuTimeMs(pid)
  if (cpuMs === undefined) throw new CannotRun("a server's CPU time is read from /proc, which needs Linux")
  return cpuMs
}

/** Returns when all jobs have run. */
async function placeOrders(application: OrderApplication, orders: number): Promise<void> {
  const wanted = application.confirmedCount() + orders
  const tenants = Array.from({ length: orders }, (_, n) => n % TENANTS).values()
  const produce = async (): Promise<void> => {
    for (const tenant of tenants) await application.placeOrder(tenant)
  }
  await Promise.all(Array.from({ length: PRODUCERS }, produce))
  await untilConfirmed(application, wanted)
}

async function drainBacklog(application: OrderApplication, jobs: number): Promise<void> {
  const wanted = application.confirmedCount() + jobs
  await application.addBacklog(jobs)
  await untilConfirmed(application, wanted)
}

async function untilConfirmed(application: OrderApplication, wanted: number): Promise<void> {
  await waitFor('all jobs', DRAIN_MS_MAX, async () => application.confirmedCount() >= wanted || undefined)
}

/** Each of the stores has a worker with `CONCURRENCY`, and the single store one with `singleConcurrency`. */
async function confirmedRate(singleConcurrency: number, rounds: number): Promise<Comparison> {
  await using cleanup = new AsyncDisposableStack()
  const [single, ...urls] = await startServers(1 + SERVER_COUNT, () => startSlowPostgres(cleanup, FLUSH_MS))
  const rateOf = async (
    start: (round: AsyncDisposableStack) => Promise<OrderApplication>,
    concurrency: number,
  ): Promise<number> => {
    await using round = new AsyncDisposableStack()
    const application = await start(round)
    await application.addBacklog(BACKLOG)
    await application.work(concurrency)
    await sleep(RATE_MS)
    const [before, startMs] = [application.confirmedCount(), performance.now()]
    await sleep(RATE_MS)
    if (application.confirmedCount() >= BACKLOG) throw new Error('the backlog ran out during the measurement')
    return (1_000 * (application.confirmedCount() - before)) / (performance.now() - startMs)
  }
  const [stores, beside]: [number[], number[]] = [[], []]
  while (stores.length < rounds) {
    beside.push(await rateOf((round) => onOneStore(round, single!, singleConcurrency), singleConcurrency))
    stores.push(
      await rateOf(
        (round) => onManyStores(round, urls, (CONCURRENCY * STORE_COUNT) / SERVER_COUNT),
        CONCURRENCY,
      ),
    )
  }
  const figure = `confirmed jobs/s with a ${FLUSH_MS} ms flush, beside one store with concurrency ${singleConcurrency}`
  return { figure, stores, beside }
}

/** Every store has a worker, a consumer group and a saga worker. */
async function idleConnections(): Promise<Comparison> {
  await using cleanup = new AsyncDisposableStack()
  const urls = await startPlainServers(cleanup, SERVER_COUNT)
  const stores = cleanup.use(
    await openStores({ servers: serversOf(urls), count: STORE_COUNT, setup: (dure) => dure }),
  )
  await stores.each(async (dure) => {
    await dure.queue('mails').work(() => {})
    await dure.topic('orders').subscribe('search', () => {})
    await dure.saga('trip', () => {}).work()
  })
  const pools = urls.map((url) => cleanup.adopt(new pg.Pool({ connectionString: url }), (pool) => pool.end()))
  await sleep(IDLE_MS)
  const counts: number[] = []
  for (const endMs = performance.now() + IDLE_MS; performance.now() < endMs; await sleep(1_000)) {
    const results = await Promise.all(
      pools.map((pool) => pool.query("select from pg_stat_activity where application_name = 'dure'")),
    )
    counts.push(Math.max(...results.map(({ rows }) => rows.length)))
  }
  return { figure: 'connections of an idle process to the server that has most', stores: counts }
}

async function movePause(jobs: number, rounds: number): Promise<Comparison> {
  await using cleanup = new AsyncDisposableStack()
  const urls = await startPlainServers(cleanup, SERVER_COUNT)
  await promisify(execFile)('pg_dump', ['--schema-only', urls[0]!]).catch((cause: Error) => {
    throw new CannotRun(
      `a move needs pg_dump and psql on the PATH, in the version of the server (${cause.message})`,
    )
  })
  const servers = serversOf(urls)
  const all = cleanup.use(await openStores({ servers, count: STORE_COUNT, setup: () => ({}) }))
  const mails = all.all[0]!.dure.queue('mails')
  for (let added = 0; added < jobs; added += 1_000)
    await mails.addMany(
      Array.from({ length: 1_000 }, (_, i) => ({
        to: `customer-${added + i}@example.com`,
        order: added + i,
      })),
      { timeoutMs: 60_000 },
    )
  const [stores, beside]: [number[], number[]] = [[], []]
  while (stores.length < rounds) {
    const [from, to] = [stores.length % 2, (stores.length + 1) % 2]
    await execute(urls[to]!, 'create database plain_copy')
    const startMs = performance.now()
    const pipe =
      'set -o pipefail; pg_dump --schema="dure_0*" "$0" | psql --quiet --single-transaction --set=ON_ERROR_STOP=1 --file=- "$1"'
    await promisify(execFile)('bash', ['-c', pipe, urls[from]!, new URL('plain_copy', urls[to]).href])
    beside.push(performance.now() - startMs)
    await execute(urls[to]!, 'drop database plain_copy')
    stores.push((await all.move(0, `server-${to}`))!.pausedMs)
  }
  return {
    figure: `pause in ms of a move with ${formatNumber(jobs)} pending jobs, beside pg_dump | psql`,
    stores,
    beside,
  }
}
