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
  /** The pruning hints for a subset of the operations, given in call order. */
  pruningFor(chosen: Int32Array): Pruning | undefined
  /** The estimated memory of the states and caches. */
  readonly memoryBytes: number
  describeState(state: number): string
}

export const REFUSED = -1

export type PruningFor = (chosen: Int32Array) => Pruning

/**
 * Hints that prune the search. Each must be sound: `loses` may report only what no order can recover from,
 * and `forces` only what is safe to place now.
 */
export interface Pruning {
  /** Whether it is evident without a search that no order exists. */
  isContradiction?(): boolean
  /** Called when an operation is placed or removed, to maintain counts of the remaining operations. */
  placed?(operation: number): void
  removed?(operation: number): void
  /** Whether placing this operation here makes some unplaced required operation impossible. */
  loses?(before: number, operation: number, after: number): boolean
  /** Whether no alternative to this operation needs to be tried. The operation was accepted and loses nothing. */
  forces?(before: number, operation: number, after: number): boolean
}
