/**
 * The outcome of an operation, as far as its client knows:
 *
 * - `ok`: it happened, and `output` is what the caller saw (a failed comparison also counts as `ok`).
 * - `failed`: it certainly did not and will not happen.
 * - `unknown`: it may have happened, may happen at any later time, or never.
 */
export type OperationOutcome = 'ok' | 'failed' | 'unknown'

/** One call of a client, with its input, its output, and its positions in the order of all events. */
export interface Operation<Input, Output> {
  /** Which client made the call. */
  readonly process: number | string
  readonly input: Input
  /** The call's position in the total order of events. */
  readonly call: number
  /**
   * The position of the operation's end in the order of all events; undefined while it is in flight. An operation with
   * an `unknown` outcome may still take effect after this position.
   */
  readonly return: number | undefined
  /** How the operation ended. It is `unknown` while the operation is still in flight. */
  readonly outcome: OperationOutcome
  /** The operation's result. Undefined unless the outcome is `ok`. */
  readonly output: Output | undefined
}

export type History<Input, Output> = readonly Operation<Input, Output>[]
