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
  /** `ok`, `failed` for `fail`, `unknown` for `info` and for calls that never returned. */
  readonly outcome: OperationOutcome
  /** The `index` of the call event. */
  readonly call: number
  /**
   * The `index` of the `ok` or `fail` event. Undefined if the outcome is unknown, so that it may take effect at any later
   * time.
   */
  readonly return: number | undefined
  readonly callTimeNs?: number
  readonly returnTimeNs?: number
  readonly error?: HistoryValue
}
