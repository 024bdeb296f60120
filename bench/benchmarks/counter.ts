import { join } from 'node:path'
import { type OpenOptions, open } from '../../src/app/open.ts'
import { postgres } from '../../src/engines/postgres/postgres.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { Histogram } from '../measurement/histogram.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const CLIENTS = 16
const WARM_UP_MS = 2_000
const SECONDS = { quick: 5, normal: 15, full: 60 } as const
/** The target for the ratio of p99 to the median. */
const TAIL_GOAL = 5

/** The `data` of the report. The rate and the latencies leave out the warm-up, and include failed calls. */
export interface CounterFigures {
  readonly clients: number
  readonly calls: number
  /** Successful calls per second. */
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly slowestMs: number
  /** Includes the warm-up. */
  readonly failures: number
  readonly attemptsPerCall: number
}

/** Increments one counter with `transact` from 16 clients on three nodes. Each has its own connection and one call in flight. */
export async function counter(settings: Settings): Promise<Report<CounterFigures>> {
  await using cleanup = new AsyncDisposableStack()
  const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
  await cluster.start()
  cleanup.defer(() => cluster.stop())
  return report('counter', await measure({ connect: cluster.target.addresses }, settings))
}

/** The same load on one PostgreSQL server. */
export async function counterOnPostgres(settings: Settings): Promise<Report> {
  await using servers = await testPostgres()
  return report('counter-postgres', await measure({ engine: postgres({ url: servers.urls[0]! }) }, settings))
}

async function measure(options: OpenOptions, settings: Settings): Promise<CounterFigures> {
  await using cleanup = new AsyncDisposableStack()
  const clients = []
  for (let i = 0; i < CLIENTS; i++) clients.push(cleanup.use(await open(options)))
  const latencies = new Histogram()
  const counts = { acknowledged: 0, failures: 0, unknown: 0, measured: 0, attempts: 0 }
  const startMs = performance.now() + WARM_UP_MS
  const endMs = startMs + (settings.seconds ?? SECONDS[settings.mode]) * 1_000
  const loops = clients.map(async (dure) => {
    const counters = dure.keyspace<number>('counters')
    for (let calledMs = performance.now(); calledMs < endMs; calledMs = performance.now()) {
      const isMeasured = calledMs >= startMs
      try {
        await dure.transact(async (tx) => {
          if (isMeasured) counts.attempts++
          const { value = 0 } = await tx.get(counters, 'hits')
          tx.put(counters, 'hits', value + 1)
        })
        counts.acknowledged++
        if (isMeasured) counts.measured++
      } catch (error) {
        if (!(error instanceof DureError)) throw error
        if (error.outcome === 'unknown') counts.unknown++
        if (counts.failures++ === 0) settings.progress(`the first failed call: ${error.message}`)
      }
      if (isMeasured) latencies.record(performance.now() - calledMs)
    }
  })
  await Promise.all(loops)
  const elapsedMs = performance.now() - startMs
  const { value = 0 } = await clients[0]!.keyspace<number>('counters').get('hits')
  if (value < counts.acknowledged || value > counts.acknowledged + counts.unknown) {
    throw new Error(
      `the counter is ${value} after ${counts.acknowledged} acknowledged increments and ${counts.unknown} with an unknown outcome`,
    )
  }
  return {
    clients: CLIENTS,
    calls: latencies.count,
    perSecond: (counts.measured * 1_000) / elapsedMs,
    p50Ms: latencies.percentile(50),
    p99Ms: latencies.percentile(99),
    slowestMs: latencies.maximumMs,
    failures: counts.failures,
    attemptsPerCall: counts.attempts / latencies.count,
  }
}

function report(benchmark: string, data: CounterFigures): Report<CounterFigures> {
  const cells = {
    clients: data.clients,
    'calls/s': data.perSecond,
    'p50 ms': data.p50Ms,
    'p99 ms': data.p99Ms,
    'slowest ms': data.slowestMs,
    failures: data.failures,
    'attempts per call': data.attemptsPerCall,
  }
  const table = formatTable(
    Object.keys(cells).map((title) => ({ title, align: 'right' })),
    [Object.values(cells).map(formatNumber)],
  )
  const tail = data.p99Ms / data.p50Ms
  const verdict = tail <= TAIL_GOAL && data.failures === 0 ? 'met' : 'missed'
  const goal = `goal: at most ${TAIL_GOAL} ×, and no failure: ${verdict}`
  return { benchmark, data, text: `${table}\n\np99 is ${formatNumber(tail)} × the median (${goal})` }
}
