import type { RateResult } from '../load/load.ts'
import { formatNumber, formatTable } from '../report/table.ts'

/** The result of one kind of call, at one concurrency, on one store. */
export interface MeasuredCalls {
  readonly name: string
  readonly inFlight: number
  readonly store: string
  readonly result: RateResult
}

export const formatCalls = (found: readonly MeasuredCalls[]): string =>
  formatTable(
    [
      { title: 'call', align: 'left' },
      { title: 'in flight', align: 'right' },
      { title: 'store', align: 'left' },
      { title: 'per second', align: 'right' },
      { title: 'p50 ms', align: 'right' },
      { title: 'p99 ms', align: 'right' },
      { title: 'client cores', align: 'right' },
      { title: 'server cores', align: 'right' },
    ],
    found.map(({ name, inFlight, store, result }) => [
      name,
      formatNumber(inFlight),
      store,
      formatNumber(result.perSecond),
      formatNumber(result.p50Ms),
      formatNumber(result.p99Ms),
      result.clientCores.toFixed(2),
      result.serverCores?.toFixed(2) ?? '–',
    ]),
  )
