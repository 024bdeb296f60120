import pg from 'pg'
import { open } from '../../src/app/open.ts'
import { postgres } from '../../src/engines/postgres/postgres.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const TENANTS = 100
const PRODUCERS = 8
const ORDERS = { quick: 200, normal: 1_000, full: 10_000 } as const
const DRAIN_MS_MAX = 120_000
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/** The weight of the tenant with each index. */
const SIZES = { equal: () => 1, Zipf: (tenant: number) => 1 / (tenant + 1) } as const

const CASES = [
  { servers: 1, sizes: 'equal' },
  { servers: 4, sizes: 'equal' },
  { servers: 4, sizes: 'Zipf' },
] as const

type Home = Awaited<ReturnType<typeof startHome>>

/**
 * Tenants on one and on four servers, as in docs/stores/scaling.md. An order adds a row and a keyed job in one
 * transaction, and the job's handler confirms it in another. The servers share this machine, so the figures are CPU times.
 */
export async function postgresServers(settings: Settings): Promise<Report> {
  const orders = ORDERS[settings.mode]
  const data = []
  for (const { servers, sizes } of CASES) {
    await using cleanup = new AsyncDisposableStack()
    const homes: Home[] = []
    while (homes.length < servers) homes.push(await startHome(cleanup))
    await placeOrders(homes, drawTenants(orders / 4, SIZES.equal))
    const before = homes.map((home) => home.usage())
    await placeOrders(homes, drawTenants(orders, SIZES[sizes]))
    const cpuMs = homes.map((home, i) => home.usage().cpuMs - before[i]!.cpuMs)
    const jobs = homes.map((home, i) => home.usage().jobs - before[i]!.jobs)
    data.push({
      servers,
      sizes,
      jobsPercent: (100 * Math.max(...jobs)) / orders,
      cpuPercent: (100 * Math.max(...cpuMs)) / cpuMs.reduce((sum, each) => sum + each),
      cpuMsPerOrder: Math.max(...cpuMs) / orders,
    })
    settings.progress(`${sizes} tenants, CPU ms of each server: ${cpuMs.map(formatNumber).join('; ')}`)
  }
  const titles = ['Servers', 'Tenants', 'Busiest: % of jobs', '% of CPU', 'its CPU ms / all orders']
  const text = formatTable(
    titles.map((title) => ({ title, align: 'right' })),
    data.map(({ servers, sizes, jobsPercent, cpuPercent, cpuMsPerOrder }) => [
      `${servers}`,
      sizes,
      ...[jobsPercent, cpuPercent, cpuMsPerOrder].map(formatNumber),
    ]),
  )
  return { benchmark: 'postgres-servers', data, text }
}

/** The tenant of each order. A low-discrepancy sequence gives each tenant its share in every run. */
function drawTenants(orders: number, weightOf: (tenant: number) => number): number[] {
  let total = 0
  const bounds = Array.from({ length: TENANTS }, (_, tenant) => (total += weightOf(tenant)))
  return Array.from({ length: orders }, (_, n) =>
    bounds.findIndex((bound) => ((n * GOLDEN_RATIO) % 1) * total < bound),
  )
}

/** Tenants are placed on the servers in turn, whatever their size. Returns when all jobs have run. */
async function placeOrders(homes: readonly Home[], tenants: readonly number[]): Promise<void> {
  const jobsRun = () => homes.reduce((sum, home) => sum + home.jobsRun(), 0)
  const wanted = jobsRun() + tenants.length
  const rest = tenants.values()
  const produce = async () => {
    for (const tenant of rest) await homes[tenant % homes.length]!.placeOrder(tenant)
  }
  await Promise.all(Array.from({ length: PRODUCERS }, produce))
  await waitFor('the jobs of all orders', DRAIN_MS_MAX, async () => jobsRun() >= wanted || undefined)
}

/** A server with the application's tables, a store and a worker. */
async function startHome(cleanup: AsyncDisposableStack) {
  const url = cleanup.use(await startPostgres()).urls[0]!
  const pid = await postmasterPid(url)
  const pool = cleanup.adopt(new pg.Pool({ connectionString: url, max: 20 }), (opened) => opened.end())
  await pool.query(`create table orders (tenant int); create table invoices (tenant int);
    create table tenants (id text primary key, state text not null default 'open');
    insert into tenants (id) select generate_series(0, ${TENANTS - 1})`)
  const dure = cleanup.use(await open({ engine: postgres({ url }) }))
  const queue = dure.queue<number>('jobs', { key: String, perKey: { concurrency: 1 } })
  const inTenant = async (tenant: number, table: string, write: (tx: pg.PoolClient) => Promise<unknown>) => {
    const tx = await pool.connect()
    try {
      await tx.query('begin')
      await tx.query('select pg_advisory_xact_lock_shared(1, hashtext($1))', [tenant])
      await tx.query('select state from tenants where id = $1', [tenant])
      await tx.query(`insert into ${table} values ($1)`, [tenant])
      await write(tx)
      await tx.query('commit')
    } finally {
      tx.release()
    }
  }
  let jobs = 0
  await queue.work(async (job) => {
    await inTenant(job.data, 'invoices', (tx) => dure.transact((t) => t.confirm(job), { tx }))
    jobs++
  })
  return {
    placeOrder: (tenant: number) => inTenant(tenant, 'orders', (tx) => queue.add(tenant, { tx })),
    jobsRun: () => jobs,
    usage() {
      const cpuMs = treeCpuTimeMs(pid)
      if (cpuMs === undefined)
        throw new CannotRun("a server's CPU time is read from /proc, which needs Linux")
      return { cpuMs, jobs }
    },
  }
}
