import { mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import type { JobLibrary } from '../contenders/job-queues.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { findRedis, RedisServer } from '../contenders/redis/redis-server.ts'
import { type Drained, type DrainLoad, drainBacklog, type JobSystem } from '../load/drain-backlog.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings, type WorkerRow } from './benchmark.ts'

/** `--quick` divides the numbers of jobs by this. */
const QUICK_DIVISOR = 50
const BASE: DrainLoad = {
  processes: 4,
  tuning: { concurrency: 100 },
  backlog: 10_000,
  warmUpJobs: 1_500,
  rounds: 3,
}
const WITHOUT_RESULTS = { tuning: { concurrency: 100, keepMs: 0 } }
const SLOW_JOBS = {
  tuning: { concurrency: 1, jobMs: 150 },
  backlog: 1_000,
  jobs: 200,
  warmUpJobs: 500,
  rounds: 1,
}
const CLUSTER = 'Dure on a cluster'
const BOTH_ENGINES = ['Dure', CLUSTER] as const

/** One load on one library. */
interface Run {
  readonly library: JobLibrary
  readonly variant: string
  readonly load: Partial<DrainLoad>
}

interface Measured extends Drained {
  readonly row: WorkerRow
  readonly name: string
}

interface Ratio {
  readonly row: WorkerRow
  readonly what: string
  readonly value: number
}

/** A ratio to report: the figure of the first run over that of the second. */
type Comparison = readonly [figure: keyof typeof FIGURES, Run, Run]

const FIGURES = {
  'jobs/s': ({ jobsPerSecond }: Drained) => jobsPerSecond,
  'jobs per CPU second': ({ jobsPerCpuSecond }: Drained) => jobsPerCpuSecond,
  'CPU per job': ({ jobsPerCpuSecond }: Drained) => 1 / jobsPerCpuSecond,
  'worker memory': ({ workerMebibytes }: Drained) => workerMebibytes,
}

const run = (library: JobLibrary, variant = '', load: Partial<DrainLoad> = {}): Run => ({
  library,
  variant,
  load,
})

const withProcesses = (library: JobLibrary, processes: number): Run =>
  run(library, `${processes} ${processes === 1 ? 'process' : 'processes'}`, {
    processes,
    tuning: { concurrency: 10 },
    backlog: 20_000,
    rounds: 1,
  })

const withBacklog = (library: JobLibrary, backlog: number): Run =>
  run(library, `backlog ${formatNumber(backlog)}`, { backlog, jobs: 30_000, rounds: 1 })

const ROWS: Readonly<Record<WorkerRow, readonly Comparison[]>> = {
  postgres: [
    ...(['pg-boss', 'graphile-worker'] as const).flatMap((peer): Comparison[] => [
      ['jobs per CPU second', run('Dure'), run(peer, 'best settings', { tuning: 'throughput' })],
      ['jobs per CPU second', run('Dure'), run(peer, 'batches of 100')],
    ]),
    ['jobs per CPU second', run('Dure', 'keepMs 0', WITHOUT_RESULTS), run('Dure')],
  ],
  scaling: ([...BOTH_ENGINES, 'graphile-worker', 'BullMQ'] as const).map((library) => [
    'CPU per job',
    withProcesses(library, 12),
    withProcesses(library, 1),
  ]),
  'slow-jobs': [['jobs per CPU second', run('Dure', '', SLOW_JOBS), run('graphile-worker', '', SLOW_JOBS)]],
  cluster: [
    ['jobs/s', run(CLUSTER), run('BullMQ')],
    ['jobs/s', run(CLUSTER, 'keepMs 0', WITHOUT_RESULTS), run('BullMQ')],
  ],
  backlog: BOTH_ENGINES.flatMap((library) =>
    (['CPU per job', 'worker memory'] as const).map(
      (figure): Comparison => [figure, withBacklog(library, 1_000_000), withBacklog(library, 100_000)],
    ),
  ),
  keys: BOTH_ENGINES.map((library) => [
    'jobs/s',
    run(library, '10,000 keys', { keys: 10_000, backlog: 20_000, rounds: 1 }),
    run(library, 'no keys', { backlog: 20_000, rounds: 1 }),
  ]),
  http: [
    ['jobs/s', run(CLUSTER, 'HTTP workers', { tuning: { concurrency: 100, overHttp: true } }), run(CLUSTER)],
  ],
}

/** Backlogs that worker processes drain: what a job costs, and how that changes with workers, backlog and keys. */
export async function workers(settings: Settings): Promise<Report> {
  if (treeCpuTimeMs(process.pid) === undefined)
    throw new CannotRun('the CPU time of other processes is read from /proc, which needs Linux')
  const isAvailable = ({ library }: Run): boolean =>
    library.startsWith('Dure') ||
    (settings.contenders.length > 1 && (library !== 'BullMQ' || findRedis() !== undefined))
  if (findRedis() === undefined)
    settings.progress(
      'redis-server was not found, so BullMQ is left out: install it with `apt-get install redis-server`',
    )
  const runs: Measured[] = []
  const ratios: Ratio[] = []
  for (const row of settings.rows) {
    const measured = new Map<string, Drained>()
    for (const each of ROWS[row].flatMap(([, ...pair]) => pair).filter(isAvailable)) {
      const name = nameOf(each)
      if (measured.has(name)) continue
      const figures = await measure(each, settings)
      measured.set(name, figures)
      runs.push({ row, name, ...figures })
      settings.progress(
        `${row}, ${name}: ${formatNumber(figures.jobsPerSecond)} jobs/s, ${formatNumber(figures.jobsPerCpuSecond)} per CPU second`,
      )
    }
    for (const [figure, ...pair] of ROWS[row]) {
      const [over, under] = pair.map((each) => measured.get(nameOf(each)))
      if (over === undefined || under === undefined) continue
      const what = `${figure}: ${pair.map(nameOf).join(' over ')}`
      ratios.push({ row, what, value: FIGURES[figure](over) / FIGURES[figure](under) })
    }
  }
  return {
    benchmark: 'workers',
    data: { runs, ratios },
    text: `${formatRuns(runs)}\n\n${formatRatios(ratios)}`,
  }
}

/** Drains the backlog of the `cluster` row with one library. */
export const drainWith = (library: JobLibrary, settings: Settings): Promise<Drained> =>
  measure(run(library), settings)

function nameOf({ library, variant }: Run): string {
  const name = library === 'Dure' ? 'Dure on PostgreSQL' : library
  return variant === '' ? name : `${name} (${variant})`
}

/** Each run gets new servers, so that none pays for the vacuum or the compaction of another. */
async function measure({ library, load: own }: Run, settings: Settings): Promise<Drained> {
  await using cleanup = new AsyncDisposableStack()
  const load = { ...BASE, ...own }
  const isQuick = settings.mode === 'quick'
  const scaled = (count: number): number => (isQuick ? Math.ceil(count / QUICK_DIVISOR) : count)
  return await drainBacklog(await startSystem(library, settings, cleanup), {
    ...load,
    backlog: scaled(load.backlog),
    jobs: scaled(load.jobs ?? load.backlog),
    warmUpJobs: scaled(load.warmUpJobs),
    rounds: settings.rounds ?? (isQuick ? 1 : load.rounds),
  })
}

async function startSystem(
  library: JobLibrary,
  settings: Settings,
  cleanup: AsyncDisposableStack,
): Promise<JobSystem> {
  mkdirSync(settings.directory, { recursive: true })
  const directory = mkdtempSync(join(settings.directory, 'run-'))
  if (library === CLUSTER) {
    const cluster = new DureContender({ directory })
    await cluster.start()
    cleanup.defer(() => cluster.stop())
    return {
      target: { library, url: cluster.target.addresses.join(), httpAddresses: cluster.httpAddresses },
      serverPids: cluster.pids,
    }
  }
  if (library === 'BullMQ') {
    const server = await RedisServer.start(findRedis()!, directory, 'always')
    cleanup.defer(() => server.stop())
    return { target: { library, url: `redis://127.0.0.1:${server.port}` }, serverPids: server.pids }
  }
  const url = cleanup.use(await startPostgres()).urls[0]!
  // Autovacuum would do this for a real backlog. Without it, queries are planned for an empty table.
  const afterFill = () => execute(url, 'vacuum analyze')
  return { target: { library, url }, serverPids: [await postmasterPid(url)], afterFill }
}

const columnsOf = (left: readonly string[], right: readonly string[]) => [
  ...left.map((title) => ({ title, align: 'left' as const })),
  ...right.map((title) => ({ title, align: 'right' as const })),
]

const formatRuns = (runs: readonly Measured[]): string =>
  formatTable(
    columnsOf(
      ['row', 'run'],
      ['jobs/s', 'jobs per CPU second', 'workers, µs/job', 'servers, µs/job', 'worker MiB'],
    ),
    runs.map((each) => [
      each.row,
      each.name,
      ...[
        each.jobsPerSecond,
        each.jobsPerCpuSecond,
        each.workerCpuUsPerJob,
        each.serverCpuUsPerJob,
        each.workerMebibytes,
      ].map(formatNumber),
    ]),
  )

const formatRatios = (ratios: readonly Ratio[]): string =>
  formatTable(
    columnsOf(['row', 'comparison'], ['ratio']),
    ratios.map(({ row, what, value }) => [row, what, `${formatNumber(value)} ×`]),
  )
