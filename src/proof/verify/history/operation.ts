/**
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
  /** The return's position; undefined while open. It does not bound when an `unknown` operation takes effect. */
  readonly return: number | undefined
  /** An open operation is `unknown`. */
  readonly outcome: OperationOutcome
  /** Undefined unless `ok`. */
  readonly output: Output | undefined
}

export type History<Input, Output> = readonly Operation<Input, Output>[]
