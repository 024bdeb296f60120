import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { startPostgres } from '../contenders/postgres/start-postgres.ts'
import { startDelayingProxy } from '../load/delaying-proxy.ts'
import type { OverloadResult, OverloadTask } from '../load/overload-client.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const STORES = ['PostgreSQL at 60 ms', 'PostgreSQL', 'directory', 'cluster'] as const
const CALLS = ['add', 'transact'] as const
const FACTORS = [1, 2, 10] as const
const ROUND_TRIP_MS = 60
const WARM_UP_MS = 2_000
/** Longer than the default timeout, so that the queue has reached its final length. */
const OVERLOAD_WARM_UP_MS = 7_000
/** The 32 runs then take about five minutes. */
const SECONDS = 3

type Store = (typeof STORES)[number]

interface Row extends OverloadResult {
  readonly store: Store
  readonly call: OverloadTask['call']
  /** The multiple of the capacity that was offered. Undefined for the run that measures the capacity. */
  readonly factor: number | undefined
  /** The rate of successful calls, as a share of the highest of this store and call. */
  readonly shareOfPeak: number
}

/** The rate of successful calls while one process makes more calls than its store can serve. */
export async function overload(settings: Settings): Promise<Report> {
  const rows: Row[] = []
  for (const store of settings.mode === 'quick' ? STORES.slice(0, 1) : STORES) {
    for (const call of CALLS) {
      const runs: Omit<Row, 'shareOfPeak'>[] = []
      for (const factor of [undefined, ...FACTORS]) {
        const rate = factor && factor * runs[0]!.succeeded
        const warmUpMs = (factor ?? 1) > 1 ? OVERLOAD_WARM_UP_MS : WARM_UP_MS
        const result = await measure(settings, store, { call, rate, warmUpMs })
        settings.progress(`${store}, ${call}, ${loadOf(factor)}: ${formatNumber(result.succeeded)} a second`)
        runs.push({ store, call, factor, ...result })
      }
      const peak = Math.max(...runs.map(({ succeeded }) => succeeded))
      rows.push(...runs.map((run) => ({ ...run, shareOfPeak: run.succeeded / peak })))
    }
  }
  return { benchmark: 'overload', data: rows, text: formatRows(rows) }
}

/** Each run has an empty store and a new client, so that none inherits the rows or the memory of another. */
async function measure(
  settings: Settings,
  name: Store,
  load: Pick<OverloadTask, 'call' | 'rate' | 'warmUpMs'>,
): Promise<OverloadResult> {
  await using cleanup = new AsyncDisposableStack()
  const store = await startStore(name, join(settings.directory, 'overload'), cleanup)
  const durationMs = 1_000 * (settings.seconds ?? SECONDS)
  const task: OverloadTask = { ...load, store, durationMs }
  const child = cleanup.use(
    fork(new URL('../load/overload-client.ts', import.meta.url), [JSON.stringify(task)]),
  )
  let result: OverloadResult | undefined
  child.on('message', (message) => (result = message as OverloadResult))
  await once(child, 'close')
  if (result === undefined) throw new Error(`the client ended early (${child.signalCode ?? child.exitCode})`)
  return result
}

async function startStore(
  name: Store,
  directory: string,
  cleanup: AsyncDisposableStack,
): Promise<OverloadTask['store']> {
  cleanup.defer(() => rm(directory, { recursive: true, force: true }))
  if (name === 'directory') return { directory }
  if (name === 'cluster') {
    const args = ['--log-level', 'error']
    const cluster = cleanup.use(await ProcessCluster.start({ nodeCount: 3, directory, args }))
    return { address: cluster.addresses.join() }
  }
  const url = new URL(cleanup.use(await startPostgres()).urls[0]!)
  if (name !== 'PostgreSQL') url.host = cleanup.use(await startDelayingProxy(url.host, ROUND_TRIP_MS)).address
  return { address: url.href }
}

const loadOf = (factor: number | undefined): string => (factor === undefined ? 'capacity' : `${factor}×`)

function formatRows(rows: readonly Row[]): string {
  const figures = ['made/s', 'succeeded/s', 'of the peak', 'failed/s', 'unknown/s', 'peak memory']
  return formatTable(
    [
      ...['store', 'call', 'load'].map((title) => ({ title, align: 'left' as const })),
      ...figures.map((title) => ({ title, align: 'right' as const })),
    ],
    rows.map(({ store, call, factor, made, succeeded, shareOfPeak, failed, unknown, peakBytes }) => [
      store,
      call,
      loadOf(factor),
      ...[made, succeeded, shareOfPeak, failed, unknown].map(formatNumber),
      peakBytes === undefined ? '' : `${Math.round(peakBytes / 2 ** 20)} MiB`,
    ]),
  )
}
