import type { HistoryEvent, HistoryValue } from '../history/event.ts'
import type { RecordedHistory } from '../history/recorded-history.ts'

/** For tests: the description of one transaction. */
export interface SketchedTransaction {
  readonly process?: number | string
  readonly outcome?: 'ok' | 'failed' | 'unknown'
  /** The transaction's steps, each `['append', key, element]`, `['w', key, value]` or `['r', key, valueRead]`. */
  readonly steps: readonly (readonly HistoryValue[])[]
}

type Unnumbered = Omit<HistoryEvent, 'index'>

/** The invocation event of a transaction. Its reads have no results yet. */
export const invoke = (process: number | string, { steps }: SketchedTransaction): Unnumbered => ({
  process,
  type: 'invoke',
  f: 'txn',
  value: steps.map((step) => (step[0] === 'r' ? ['r', step[1]!, null] : step)),
})

/** The completion event of a transaction. */
export const end = (
  process: number | string,
  { steps, outcome = 'ok' }: SketchedTransaction,
): Unnumbered => ({
  process,
  type: ({ ok: 'ok', failed: 'fail', unknown: 'info' } as const)[outcome],
  f: 'txn',
  value: steps,
})

/** A history with these events, in this order. */
export const recordedHistory = (...events: readonly Unnumbered[]): RecordedHistory => ({
  origin: 'jepsen',
  events: events.map((event, index) => ({ index, ...event })),
})

/**
 * A history of transactions by separate clients, all called before the first returns, so that only their
 * reads and writes order them. The reads of `failed` and `unknown` transactions have no results.
 */
export function concurrentHistory(...transactions: readonly SketchedTransaction[]): RecordedHistory {
  const calls = transactions.map((each, at) => invoke(each.process ?? at, each))
  return recordedHistory(...calls, ...transactions.map((each, at) => end(each.process ?? at, each)))
}

/** A history of sequential transactions, by one client unless they name a process. */
export function serialHistory(...transactions: readonly SketchedTransaction[]): RecordedHistory {
  return recordedHistory(
    ...transactions.flatMap((each) => [invoke(each.process ?? 0, each), end(each.process ?? 0, each)]),
  )
}
