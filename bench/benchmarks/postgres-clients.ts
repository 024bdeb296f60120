import { connectJobQueues } from '../contenders/connect-job-queues.ts'
import type { PostgresStore, Work } from '../contenders/coordinator.ts'
import { JOB, type JobTarget, SINGLE_JOBS_QUEUE } from '../contenders/job-queues.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { FLUSH_MS, startSlowPostgres } from '../contenders/postgres/slow-flush.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { untilSteady } from '../load/until-steady.ts'
import { median } from '../measurement/median.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { formatFigures } from './postgres.ts'
import type { Figure } from './postgres-jobs.ts'

const PROCESSES = [32, 8, 1]
const LENGTHS = {
  quick: { rounds: 1, seconds: 1 },
  normal: { rounds: 1, seconds: 3 },
  full: { rounds: 5, seconds: 5 },
} as const
/** The unmeasured start of each window, in which all processes receive their order. */
const LEAD_MS = 300
/** If all processes loaded their library at once, they could exceed the timeout of an order. */
const CONNECTS_IN_FLIGHT = 4
const JOBS_PER_BULK_CALL = 1_000

interface ClientLoad {
  readonly name: string
  readonly work: Work
  readonly peer: 'pg-boss' | 'DBOS'
}

export const CLIENT_LOADS: readonly ClientLoad[] = [
  { name: 'enqueue', work: 'add', peer: 'pg-boss' },
  { name: 'jobs', work: 'complete', peer: 'pg-boss' },
  { name: 'jobs confirmed in SQL', work: 'confirm', peer: 'pg-boss' },
  { name: 'sagas', work: 'saga', peer: 'DBOS' },
]

/** One library under one load, in a database of its own. */
interface Trial {
  readonly load: ClientLoad
  readonly library: 'Dure' | ClientLoad['peer']
  readonly url: string
  readonly generators: readonly LoadGenerator[]
}

export const clientLoadName = (name: string, processes: number): string =>
  `${name}, ${processes} ${processes === 1 ? 'process' : 'processes'}, ${FLUSH_MS} ms flush`

/** Client processes with one call in flight each, on PostgreSQL with the flush time of a managed server. */
export async function postgresClients(settings: Settings): Promise<Report> {
  const figures = await measureClients(PROCESSES, settings)
  return { benchmark: 'postgres-clients', data: figures, text: formatFigures(figures) }
}

/** `counts` are the numbers of processes, in descending order. */
export async function measureClients(counts: readonly number[], settings: Settings): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack()
  const serverUrl = await startSlowPostgres(cleanup)
  // Starting a process costs more than measuring it, so each side keeps its processes for all loads.
  const start = async (name: string, store: PostgresStore): Promise<LoadGenerator> =>
    cleanup.use(await LoadGenerator.startCoordinating({ name, pids: [] }, { store, url: serverUrl }, 0))
  const ours: LoadGenerator[] = []
  const theirs: LoadGenerator[] = []
  while (ours.length < counts[0]!) {
    ours.push(await start('Dure', 'dure-postgres-jobs'))
    theirs.push(await start('the peers', 'pg-boss'))
  }
  const figures: Figure[] = []
  for (const load of CLIENT_LOADS) {
    for (const library of ['Dure', load.peer] as const) {
      await execute(serverUrl, 'create database trial')
      const url = serverUrl.replace(/postgres$/, 'trial')
      const generators = library === 'Dure' ? ours : theirs
      figures.push(...(await measureTrial({ load, library, url, generators }, counts, settings)))
      // No library pays for the vacuum of another.
      await execute(serverUrl, 'drop database trial with (force)')
    }
  }
  return figures
}

async function measureTrial(trial: Trial, counts: readonly number[], settings: Settings): Promise<Figure[]> {
  const { load, library, url, generators } = trial
  const { work } = load
  const rounds = settings.rounds ?? LENGTHS[settings.mode].rounds
  const measureMs = 1_000 * (settings.seconds ?? LENGTHS[settings.mode].seconds)
  const jobs = work === 'saga' || library === 'DBOS' ? undefined : { library, url }
  const isDraining = work === 'complete' || work === 'confirm'
  // A job takes at least one flush, and usually two. The backlog is refilled when half of it is gone.
  const backlog = (generators.length * (LEAD_MS + measureMs)) / FLUSH_MS
  let missingJobs = 0
  await execute(url, 'create table orders (id serial primary key)')
  if (jobs !== undefined) await fill(jobs, isDraining ? backlog : 0)

  const measure = async (processes: number, label: string): Promise<number> => {
    if (jobs !== undefined && missingJobs > backlog / 2) {
      await fill(jobs, missingJobs)
      missingJobs = 0
    }
    const window = { work, inFlight: 1, isContended: false, warmUpMs: LEAD_MS, measureMs }
    const results = await Promise.all(generators.slice(0, processes).map((one) => one.coordinate(window)))
    const rate = results.reduce((sum, { perSecond }) => sum + perSecond, 0)
    if (isDraining) missingJobs += (rate * (LEAD_MS + measureMs)) / 1_000
    settings.progress(
      `${clientLoadName(load.name, processes)}, ${label}, ${library}: ${formatNumber(rate)}/s`,
    )
    return rate
  }

  const target = { store: storeOf(trial), url }
  // The first client creates the schema, and fills the compile cache for the others.
  await generators[0]!.connectCoordinators(target, 1)
  for (let i = 1; i < generators.length; i += CONNECTS_IN_FLIGHT)
    await Promise.all(
      generators.slice(i, i + CONNECTS_IN_FLIGHT).map((one) => one.connectCoordinators(target, 1)),
    )
  if (settings.mode !== 'quick') await untilSteady(() => measure(generators.length, 'warming up'))
  const figures: Figure[] = []
  for (const [i, processes] of counts.entries()) {
    const rates: number[] = []
    while (rates.length < rounds) rates.push(await measure(processes, `round ${rates.length + 1}`))
    const unit = work === 'saga' ? 'sagas/s' : 'jobs/s'
    figures.push({ load: clientLoadName(load.name, processes), unit, library, value: median(rates) })
    // The workers of a connected process would take jobs and sagas from the smaller group.
    const leaving = generators.slice(counts[i + 1] ?? 0, processes)
    await Promise.all(leaving.map((generator) => generator.connectCoordinators(target, 0)))
  }
  return figures
}

function storeOf({ library, load }: Trial): PostgresStore {
  if (library === 'Dure') return load.work === 'saga' ? 'dure-postgres-sagas' : 'dure-postgres-jobs'
  return library === 'DBOS' ? 'dbos' : 'pg-boss'
}

/** Creates the queue if it is missing, and adds at least `jobs` jobs. */
async function fill(target: JobTarget, jobs: number): Promise<void> {
  await using queues = await connectJobQueues(target)
  await queues.create(SINGLE_JOBS_QUEUE, 'throughput')
  for (let added = 0; added < jobs; added += JOBS_PER_BULK_CALL)
    await queues.addMany(SINGLE_JOBS_QUEUE, new Array(JOBS_PER_BULK_CALL).fill(JOB))
  // Autovacuum would do this for a real backlog. Without it, queries are planned for an empty table.
  if (jobs > 0) await execute(target.url, 'vacuum analyze')
}
