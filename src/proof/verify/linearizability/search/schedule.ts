/** When operations were called and returned, in the order of all events. */
export class Times {
  readonly calls: Float64Array
  /**
   * The return time of each operation. It is infinite for an unknown outcome, which may take effect at any later time or
   * never.
   */
  readonly returns: Float64Array
  /**
   * 1 for each operation that the search may leave out. If the search includes such an operation, it must still take
   * effect before its return.
   */
  readonly isSkippable: Uint8Array
  /** The operations that returned, sorted by return time. */
  readonly byReturn: Int32Array

  constructor(calls: Float64Array, returns: Float64Array, isSkippable: Uint8Array) {
    this.calls = calls
    this.returns = returns
    this.isSkippable = isSkippable
    this.byReturn = Int32Array.from(returns.keys())
      .filter((operation) => returns[operation] !== Number.POSITIVE_INFINITY)
      .sort((left, right) => returns[left]! - returns[right]!)
  }
}

/**
 * The call and return order of the operations, laid out for the linearizability search. "Required" operations have a
 * return, by which they must be linearized. "Optional" ones have an unknown outcome, and may take effect at any time
 * after their call, or never.
 *
 * Required operations are also indexed by return order. Each has a bit in the search's bit set while it is in flight,
 * and the bit is reused after its return.
 */
export class Schedule {
  readonly operations: number
  /** The operations that have a return, in the order of their returns. */
  readonly byReturn: Int32Array
  /** For each operation, its index in `byReturn`; -1 if it has no return because its outcome is unknown. */
  readonly returnOf: Int32Array
  /**
   * `calledBefore[i]` is the number of operations in `required` that were called before the i-th return event.
   * `optionalCalledBefore` is the same count for `optional`, the operations with an unknown outcome.
   */
  readonly calledBefore: Int32Array
  readonly optionalCalledBefore: Int32Array
  /** The operations that have a return, in call order. `optional` lists the others, whose outcome is unknown. */
  readonly required: Int32Array
  readonly optional: Int32Array
  /**
   * Each operation's position in the search's bit set of linearized operations. Operations with a return and those
   * without one are numbered separately.
   */
  readonly bitOf: Int32Array
  /**
   * 1 for each operation that a valid order may omit, because its outcome is unknown or it is marked in
   * `Times.isSkippable`.
   */
  readonly isFree: Uint8Array
  readonly requiredWords: number
  readonly optionalWords: number

  /** Builds the schedule for the operations in `chosen`, which must be in call order. */
  constructor({ calls, returns, isSkippable, byReturn }: Times, chosen: Int32Array) {
    const isChosen = new Uint8Array(calls.length)
    const required = new Int32Array(chosen.length)
    const optional = new Int32Array(chosen.length)
    let requiredCount = 0
    let optionalCount = 0
    for (let i = 0; i < chosen.length; i++) {
      const operation = chosen[i]!
      isChosen[operation] = 1
      if (returns[operation] === Number.POSITIVE_INFINITY) optional[optionalCount++] = operation
      else required[requiredCount++] = operation
    }
    this.operations = calls.length
    this.required = required.subarray(0, requiredCount)
    this.optional = optional.subarray(0, optionalCount)
    this.byReturn = new Int32Array(requiredCount)
    let next = 0
    for (let i = 0; next < requiredCount; i++)
      if (isChosen[byReturn[i]!] === 1) this.byReturn[next++] = byReturn[i]!
    this.returnOf = new Int32Array(calls.length).fill(-1)
    this.calledBefore = new Int32Array(this.required.length)
    this.optionalCalledBefore = new Int32Array(this.required.length)
    this.bitOf = new Int32Array(calls.length)
    this.isFree = new Uint8Array(calls.length)
    for (let i = 0; i < optionalCount; i++) this.isFree[optional[i]!] = 1
    for (let i = 0; i < requiredCount; i++) this.isFree[required[i]!] = isSkippable[required[i]!]!
    const free: number[] = []
    let bits = 0
    let called = 0
    let optionalCalled = 0
    for (let i = 0; i < this.byReturn.length; i++) {
      const operation = this.byReturn[i]!
      const returned = returns[operation]!
      while (called < this.required.length && calls[this.required[called]!]! < returned)
        this.bitOf[this.required[called++]!] = free.pop() ?? bits++
      while (optionalCalled < this.optional.length && calls[this.optional[optionalCalled]!]! < returned)
        optionalCalled++
      this.returnOf[operation] = i
      this.calledBefore[i] = called
      this.optionalCalledBefore[i] = optionalCalled
      free.push(this.bitOf[operation]!)
    }
    for (let i = 0; i < this.optional.length; i++) this.bitOf[this.optional[i]!] = i
    this.requiredWords = (bits + 31) >> 5
    this.optionalWords = (this.optional.length + 31) >> 5
  }
}
