/**
 * The sequential model of one independent group of keys in a history. `step` is pure, and never modifies a state in
 * place.
 */
export interface CompiledModel<State> {
  readonly initial: State
  /** Returns true if no valid order can exist, as determined without a search. False is inconclusive. */
  isContradiction(): boolean
  /**
   * The state after the operation; undefined if this state cannot produce its result. For an operation with
   * an unknown outcome, undefined means that it would have no effect.
   */
  step(state: State, operation: number): State | undefined
  /**
   * Whether the operation is read-only, like a read or a failed comparison. It can change the model's state only by
   * revealing a version that was unknown.
   */
  observes(operation: number): boolean
  equal(left: State, right: State): boolean
  /** A 32-bit integer; equal states have equal hashes. */
  hash(state: State): number
  /** The operations that are statically known to precede this one in every order that `step` accepts. */
  predecessors(operation: number): readonly number[]
  /** The keys that an operation touches, numbered from 0. Operations that share no key commute. */
  touches(operation: number): readonly number[]
  readonly keys: number
  /**
   * The ids of the conditions, such as "this key has version 7", that must hold before the operation. Once such a
   * condition becomes false, it never holds again.
   */
  needs(operation: number): readonly number[]
  /**
   * Returns the ids of the conditions, such as "this key has version 7", that hold in `state` and that the operation
   * makes false permanently. Conditions that no operation needs are omitted.
   */
  ends(state: State, operation: number): readonly number[]
  /** The number of distinct conditions (facts) whose ids `needs` and `ends` return. */
  readonly facts: number
  /** Whether two operations with unknown outcomes are interchangeable. */
  sameEffect(left: number, right: number): boolean
  describe(state: State): string
}
