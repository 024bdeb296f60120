import type { HistoryValue } from './event.ts'
import type { OperationOutcome } from './operation.ts'

/** A call of a recorded history together with its outcome, as `pairEvents` returns it. */
export interface RecordedOperation {
  readonly process: number | string
  readonly f: string
  readonly key?: HistoryValue
  /** The request: the value of the `invoke` event. */
  readonly value: HistoryValue
  /** The response: the value of the `ok` or `fail` event; undefined if there was no response. */
  readonly answer: HistoryValue | undefined
  /**
   * The outcome, derived from the event that ended the call. An `ok` event gives `ok`, and a `fail` event gives
   * `failed`. The outcome is `unknown` after an `info` event, or if the call never returned.
   */
  readonly outcome: OperationOutcome
  /** The `index` of the call event. */
  readonly call: number
  /**
   * The `index` of the `ok` or `fail` event. Undefined if the outcome is unknown, in which case the operation may take
   * effect at any time after its call.
   */
  readonly return: number | undefined
  readonly callTimeNs?: number
  readonly returnTimeNs?: number
  readonly error?: HistoryValue
}
