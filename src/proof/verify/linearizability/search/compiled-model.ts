/**
 * A model compiled to integers for one part of a history. Operations are identified by their index in the
 * part, and states by their order of discovery.
 */
export interface CompiledModel {
  readonly initial: number
  /**
   * The state after the operation, or `REFUSED`. An operation with an unknown outcome and no effect returns
   * the same state.
   */
  step(state: number, operation: number): number
  /** 1 for each operation that never changes the state. */
  readonly observes: Uint8Array
  /** The id of each operation's input. Operations with equal inputs share an id. */
  readonly calls: Int32Array
  /** The id of each operation's input and output together. Operations that are equal in both share an id. */
  readonly answered: Int32Array
  /** The number of distinct ids in `calls` and `answered`. */
  readonly kinds: number
  /** Returns the model's pruning rules for a search over the operations in `chosen`, which must be in call order. */
  pruningFor(chosen: Int32Array): Pruning | undefined
  /** The estimated memory of the states and caches. */
  readonly memoryBytes: number
  describeState(state: number): string
}

export const REFUSED = -1

export type PruningFor = (chosen: Int32Array) => Pruning

/**
 * Model-specific rules that prune the linearizability search. They must be sound: `loses` may reject a step only if no
 * valid order continues with it, and `forces` may accept one only if taking it now rules out no solution.
 */
export interface Pruning {
  /** Whether it is evident without a search that no order exists. */
  isContradiction?(): boolean
  /**
   * Called when the search appends an operation to its order; `removed` is called when it backtracks over one. They
   * keep counts of the remaining operations up to date.
   */
  placed?(operation: number): void
  removed?(operation: number): void
  /**
   * Whether linearizing `operation` next, which changes the state from `before` to `after`, makes some remaining
   * acknowledged operation impossible.
   */
  loses?(before: number, operation: number, after: number): boolean
  /**
   * Whether the search may linearize `operation` next without trying alternatives. Called only if the model accepts the
   * operation and `loses` returned false.
   */
  forces?(before: number, operation: number, after: number): boolean
}
