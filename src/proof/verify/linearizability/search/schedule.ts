/** When operations were called and returned, in the order of all events. */
export class Times {
  readonly calls: Float64Array
  /**
   * The return time of each operation. It is infinite for an unknown outcome, which may take effect at any later time or
   * never.
   */
  readonly returns: Float64Array
  /** 1 for operations that either took effect by their return or never did. */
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
 * The times of a part's operations, laid out for the search. Required operations are also indexed by return
 * order. Each operation that is in flight at a return has its own bit, which is reused afterwards.
 */
export class Schedule {
  readonly operations: number
  /** Required operations in the order of their returns. */
  readonly byReturn: Int32Array
  /** For each operation, its index in `byReturn`; -1 for optional ones. */
  readonly returnOf: Int32Array
  /** For each return, the number of required operations and the number of optional operations that were called before it. */
  readonly calledBefore: Int32Array
  readonly optionalCalledBefore: Int32Array
  /** The required operations in call order. */
  readonly required: Int32Array
  readonly optional: Int32Array
  /** Each operation's bit position. Required and optional operations are numbered separately. */
  readonly bitOf: Int32Array
  /** 1 for operations that need not be placed: optional ones, and those that may be skipped at their return. */
  readonly isFree: Uint8Array
  readonly requiredWords: number
  readonly optionalWords: number

  /** `chosen` selects a subset of the operations, in call order. */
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
