/**
 * The sequential specification of an object, against which a history is checked. A complete register model:
 *
 * ```ts
 * const register: Model<number, { write: number } | 'read', number | undefined> = {
 *   initial: 0,
 *   step: (state, input, output) =>
 *     input !== 'read' ? input.write : output === state ? state : refused,
 * }
 * checkLinearizable(recorder.history(), register)
 * ```
 *
 * `step` must be pure, and must not modify a state in place.
 */
export interface Model<State, Input, Output> {
  /** The state that each part of the history begins with. */
  readonly initial: State
  /**
   * Returns the state after the operation, or `refused` if this state cannot produce this output. If the
   * outcome is unknown, `output` is undefined: return the state as if the call took effect now, with any
   * result.
   */
  step(state: State, input: Input, output: Output | undefined): State | typeof refused
  /**
   * The names of the objects that a call addresses. Calls that share no object, even transitively, are
   * checked separately, which makes histories with many keys cheap. By default there is one object.
   */
  keysOf?(input: Input): readonly string[]
  /**
   * Whether a call with this output (undefined: any output) never changes the state, such as a read or a
   * failed comparison. If omitted, every call may change the state, which is correct but slower.
   */
  observes?(input: Input, output: Output | undefined): boolean
  /**
   * A key that is equal for equal states. By default arrays, plain objects, Maps and Sets are compared by
   * content.
   */
  stateKey?(state: State): string | number
  /** Formats an operation as one line for reports, such as `read → 3`. */
  describe?(input: Input, output: Output | undefined): string
  describeState?(state: State): string
}

/** What `step` returns if the state cannot produce the output. */
export const refused: unique symbol = Symbol('refused')
