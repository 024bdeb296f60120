import { setTimeout as sleep } from 'node:timers/promises'
import { Dure } from '../../src/app/dure.ts'
import { postgres } from '../../src/engines/postgres/postgres.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const SECONDS = { quick: 60, normal: 300, full: 1_800 } as const
const SAMPLES = 15
const TICK_MS = 100
const JOBS_PER_TICK = 5
const WORKERS = 2
/** Replaces the hour for which the result of a job is kept, so that a run shows many retention periods. */
const RETENTION_MS = 60_000
const PAYLOAD = 'x'.repeat(200)

/** The size of a table includes its TOAST data. */
const SIZES_SQL = `select relname as name, pg_table_size(oid) / 1024 as kib from pg_class
  where relnamespace = 'dure'::regnamespace and relkind in ('r', 'i') order by relname`

interface Sample {
  readonly minute: number
  readonly jobsDone: number
  readonly kibByRelation: Readonly<Record<string, number>>
}

/** Runs jobs at a fixed rate on a server with the default autovacuum settings, and samples the size of each table and index. */
export async function postgresSoak({ mode, seconds = SECONDS[mode], progress }: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const server = cleanup.use(await testPostgres())
  const openQueue = async () =>
    cleanup.use(await openWithShortRetention(server.urls[0]!)).queue<string>('soak')
  let jobsDone = 0
  for (let i = 0; i < WORKERS; i++)
    cleanup.use(await (await openQueue()).work(() => void jobsDone++, { concurrency: 10 }))
  const queue = await openQueue()

  const samples: Sample[] = []
  const startMs = performance.now()
  for (let tick = 0; samples.length < SAMPLES; tick++) {
    await sleep(Math.max(0, startMs + tick * TICK_MS - performance.now()))
    await Promise.all(Array.from({ length: JOBS_PER_TICK }, () => queue.add(PAYLOAD, { timeoutMs: 60_000 })))
    const elapsedMs = performance.now() - startMs
    if (elapsedMs < ((samples.length + 1) * seconds * 1_000) / SAMPLES) continue
    const rows = await server.query('1', SIZES_SQL)
    const kibByRelation = Object.fromEntries(rows.map(({ name, kib }) => [String(name), Number(kib)]))
    samples.push({ minute: elapsedMs / 60_000, jobsDone, kibByRelation })
    progress(JSON.stringify(samples.at(-1)))
  }
  return { benchmark: 'postgres-soak', data: samples, text: formatSamples(samples) }
}

async function openWithShortRetention(url: string): Promise<Dure> {
  const store = await postgres({ url }).open()
  const commit = store.commit.bind(store)
  store.commit = (transaction, options) => {
    const operations = transaction.operations.map((operation) =>
      'ttlMs' in operation && operation.ttlMs !== undefined
        ? { ...operation, ttlMs: RETENTION_MS }
        : operation,
    )
    return commit({ ...transaction, operations }, options)
  }
  return new Dure(store)
}

function formatSamples(samples: readonly Sample[]): string {
  const row = (title: string, read: (sample: Sample) => number) => [
    title,
    ...samples.map((sample) => formatNumber(read(sample))),
  ]
  return formatTable(
    [
      { title: 'KiB at minute', align: 'left' },
      ...samples.map(({ minute }) => ({ title: formatNumber(minute), align: 'right' }) as const),
    ],
    [
      ...Object.keys(samples[0]!.kibByRelation).map((name) =>
        row(name, ({ kibByRelation }) => kibByRelation[name]!),
      ),
      row('total', ({ kibByRelation }) => Object.values(kibByRelation).reduce((sum, kib) => sum + kib)),
      row('jobs done', ({ jobsDone }) => jobsDone),
    ],
  )
}
