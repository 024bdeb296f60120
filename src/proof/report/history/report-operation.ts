import type { HistoryEvent, HistoryValue } from '../../verify/history/event.ts'

/** A call and its completion, as the page shows them. */
export interface ReportOperation {
  readonly process: number | string
  readonly f: string
  readonly key: HistoryValue | undefined
  /** The argument of the call. */
  readonly value: HistoryValue
  /** The result of the call. */
  readonly answer: HistoryValue | undefined
  readonly outcome: 'ok' | 'failed' | 'unknown'
  readonly error: HistoryValue | undefined
  /** The `index` of the operation's call event. */
  readonly call: number
  /** The history index of the operation's completion event (`ok`, `fail` or `info`); undefined if it has none. */
  readonly end: number | undefined
  readonly callNs: number
  /**
   * The time of the completion event. For an operation that never completed, the time of the last event in the history.
   */
  readonly endNs: number
}

/**
 * Pairs the call and completion events of a history into operations, in call order.
 *
 * Unlike the checkers, this function tolerates a damaged history. It skips a completion that has no call. If a process
 * makes a new call before its previous call has completed, the previous call stays incomplete.
 */
export function reportOperations(events: readonly HistoryEvent[]): ReportOperation[] {
  const operations: Open[] = []
  const open = new Map<number | string, Open>()
  const timeOf = timesOf(events)
  for (const event of events) {
    const { process, type } = event
    if (process === 'nemesis') continue
    if (type === 'invoke') {
      const operation = opened(event, timeOf(event))
      open.set(process, operation)
      operations.push(operation)
      continue
    }
    const operation = open.get(process)
    if (operation === undefined) continue
    open.delete(process)
    operation.outcome = type === 'ok' ? 'ok' : type === 'fail' ? 'failed' : 'unknown'
    operation.answer = type === 'info' ? undefined : event.value
    operation.key ??= event.key
    operation.error = event.error
    operation.end = event.index
    operation.endNs = timeOf(event)
  }
  const lastNs = events.length === 0 ? 0 : timeOf(events.at(-1)!)
  for (const operation of operations) if (operation.end === undefined) operation.endNs = lastNs
  return operations
}

/** In a history without times, each event takes one millisecond, which preserves their order. */
function timesOf(events: readonly HistoryEvent[]): (event: HistoryEvent) => number {
  return hasTimes(events) ? ({ timeNs }) => timeNs ?? 0 : ({ index }) => index * 1e6
}

export function hasTimes(events: readonly HistoryEvent[]): boolean {
  return events.some(({ timeNs }) => timeNs !== undefined)
}

interface Open extends ReportOperation {
  key: HistoryValue | undefined
  answer: HistoryValue | undefined
  outcome: 'ok' | 'failed' | 'unknown'
  error: HistoryValue | undefined
  end: number | undefined
  endNs: number
}

function opened({ process, f, key, value, index }: HistoryEvent, callNs: number): Open {
  const nothing = { answer: undefined, outcome: 'unknown', error: undefined, end: undefined } as const
  return { process, f, key, value, ...nothing, call: index, callNs, endNs: callNs }
}
