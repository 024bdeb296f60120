import type { PostgresStore, Work } from '../contenders/coordinator.ts'
import type { JobLibrary } from '../contenders/job-queues.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { startPostgres } from '../contenders/postgres/start-postgres.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { type Case, measureSubjects, type Subject } from './measure-subjects.ts'
import { type Figure, type JobScope, measureJobs } from './postgres-jobs.ts'
import { SAGA_CASES } from './sagas.ts'

const JOB_LIBRARIES: readonly JobLibrary[] = ['Dure', 'graphile-worker', 'pg-boss', 'BullMQ on PostgreSQL']

const CASES: readonly Case[] = [
  { name: 'lock and unlock', work: 'lock', inFlight: 1, isContended: false },
  { name: 'lock and unlock', work: 'lock', inFlight: 64, isContended: false },
  ...SAGA_CASES,
]

const COORDINATORS: readonly { readonly name: string; readonly store: PostgresStore; readonly work: Work }[] =
  [
    { name: 'Dure', store: 'dure-postgres-locks', work: 'lock' },
    { name: 'advisory locks', store: 'advisory-locks', work: 'lock' },
    { name: 'Dure', store: 'dure-postgres-sagas', work: 'saga' },
    { name: 'DBOS', store: 'dbos', work: 'saga' },
  ]

/** Jobs, locks and sagas of Dure on PostgreSQL, compared with their peers. */
export async function postgres(settings: Settings): Promise<Report> {
  const figures = [
    ...(await measureJobLibraries(settings, 'all')),
    ...(await measureLocksAndSagas(CASES, settings)),
  ]
  return { benchmark: 'postgres', data: figures, text: formatFigures(figures) }
}

export async function measureJobLibraries(settings: Settings, scope: JobScope): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const library of JOB_LIBRARIES) {
    // A server for each library, so that none pays for the vacuum or the checkpoint of another.
    await using server = await startPostgres()
    figures.push(...(await measureJobs({ library, url: server.urls[0]! }, settings, scope)))
  }
  return figures
}

export async function measureLocksAndSagas(cases: readonly Case[], settings: Settings): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack()
  const url = cleanup.use(await startPostgres()).urls[0]!
  const subjects: Subject[] = []
  for (const { name, store, work } of COORDINATORS) {
    const database = store.replaceAll('-', '_')
    await execute(url, `create database ${database}`)
    const target = { store, url: url.replace(/postgres$/, database) }
    const generator = cleanup.use(await LoadGenerator.startCoordinating({ name, pids: [] }, target, 1))
    subjects.push({ name, does: [work], generator })
  }
  return (await measureSubjects(subjects, cases, settings)).map(
    ({ name, work, inFlight, store, result }) => ({
      load: `${name}, ${inFlight} in flight`,
      unit: `${work}s/s`,
      library: store,
      value: result.perSecond,
    }),
  )
}

/** One row for each load. Dure's figure is the first of its load. */
export function formatFigures(figures: readonly Figure[]): string {
  const rows = [...new Set(figures.map(({ load }) => load))].map((name) => {
    const [dure, ...others] = figures.filter(({ load }) => load === name)
    const peers = others.map(({ library, value }) => `${library} ${formatNumber(value)}`)
    return [name, dure!.unit, formatNumber(dure!.value), peers.join(', ')]
  })
  return formatTable(
    [
      { title: 'load', align: 'left' },
      { title: 'unit', align: 'left' },
      { title: 'Dure', align: 'right' },
      { title: 'others', align: 'left' },
    ],
    rows,
  )
}
