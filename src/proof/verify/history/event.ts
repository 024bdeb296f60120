/**
 * One event of a history. Each call starts with an `invoke` event, and ends with `ok` (it succeeded), `fail` (it had
 * and will have no effect) or `info` (its outcome is unknown).
 *
 * ```ts
 * const events: HistoryEvent[] = [
 *   { index: 0, process: 1, type: 'invoke', f: 'write', value: 3 },
 *   { index: 1, process: 1, type: 'ok', f: 'write', value: 3 },
 * ]
 * ```
 *
 * The shape is the same as in Jepsen.
 */
export interface HistoryEvent {
  /** The position in the order of all events, increasing from 0. */
  readonly index: number
  /** The client's number, or a name such as `nemesis` for a process that is not a client. */
  readonly process: number | string
  readonly type: EventType
  /** The function that is called: `read`, `write`, `cas`, `txn` … */
  readonly f: string
  /** The argument of a call, or the result of a return. Transactions are lists of `['append', key, value]`. */
  readonly value: HistoryValue
  /** Nanoseconds since the run began, if the history file records times. */
  readonly timeNs?: number
  /** The object that the call addresses, if the file names it separately from the value. */
  readonly key?: HistoryValue
  /** The reason for the failure, if the file records one. */
  readonly error?: HistoryValue
}

export type EventType = 'invoke' | 'ok' | 'fail' | 'info'

/**
 * A value in a history, as parsed from EDN or JSON. EDN keywords and symbols become strings (`:x` is `'x'`), `nil`
 * becomes null, lists and vectors become arrays, and sets become Sets. EDN maps and JSON objects become Maps: `{0 100}`
 * has the key 0, and `{"0": 100}` has the key `'0'`. Integers that a double cannot hold become bigints.
 */
export type HistoryValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | readonly HistoryValue[]
  | ReadonlyMap<HistoryValue, HistoryValue>
  | ReadonlySet<HistoryValue>
