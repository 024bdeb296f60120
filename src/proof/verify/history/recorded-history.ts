import type { HistoryEvent } from './event.ts'

/**
 * A history as it was recorded, by whatever tool.
 *
 * ```ts
 * const history: RecordedHistory = { origin: 'dure', events: [] }
 * ```
 */
export interface RecordedHistory {
  readonly origin: HistoryOrigin
  /** The events, sorted by `index`. */
  readonly events: readonly HistoryEvent[]
  /** The line on which each event begins, if the history came from a file. Errors and witnesses use it. */
  readonly lines?: ArrayLike<number>
}

/** Returns the line number of `history.events[position]`, or undefined if it is unknown. */
export function lineOfEvent(history: RecordedHistory, position: number): number | undefined {
  return history.lines?.[position]
}

/**
 * The tool that wrote a history, which determines the implicit defaults:
 *
 * - `dure`: Dure's JSON lines. A register starts absent, and a read of null found it absent.
 * - `jepsen`: EDN or JSON of Jepsen, Knossos and Elle. A register starts at 0, a read of `nil` matches any
 *   value, and a failed operation did not happen.
 * - `jepsen-log`: lines of Jepsen's log, such as Porcupine's etcd histories. A register starts absent, `nil`
 *   means absent, and a failed compare-and-set did run and found another value.
 * - `porcupine`: Porcupine's key-value format: get, put and append on strings that start empty.
 * - `isolation`: sessions of read-write transactions, as AWDIT and similar tools write them. There are no
 *   times, so only the order within a session is known.
 */
export type HistoryOrigin = 'dure' | 'jepsen' | 'jepsen-log' | 'porcupine' | 'isolation'
