import { mix } from '../search/mix.ts'
import type { CompiledModel } from './compiled-model.ts'
import type { KeySet } from './key-set.ts'

/**
 * Memoizes the search configurations from which no valid order was found (Lowe 2017). A configuration is the set of
 * operations linearized so far, and the resulting state. One is stored only when the search abandons it, so a history
 * without backtracking costs nothing.
 */
export class FailedConfigurations<State> {
  readonly #model: Pick<CompiledModel<State>, 'equal' | 'hash'>
  readonly #byHash = new Map<number, Failed<State>[]>()
  /** The operations linearized so far, as a bit set. `#bitsHash` is its hash: the XOR of one number per operation. */
  readonly #bits: Int32Array
  #bitsHash = 0
  #count = 0

  constructor(operations: number, model: Pick<CompiledModel<State>, 'equal' | 'hash'>) {
    this.#model = model
    this.#bits = new Int32Array((operations + 31) >> 5)
  }

  /** The estimated memory use: 400 bytes per memoized dead end, plus its bit set. */
  get memoryBytes(): number {
    return this.#count * (400 + this.#bits.byteLength)
  }

  /** Updates the bit set and its hash when the search appends an operation to its order, or takes it out again. */
  toggle(operation: number): void {
    this.#bits[operation >> 5]! ^= 1 << (operation & 31)
    this.#bitsHash ^= mix(operation + 1)
  }

  /**
   * Records the current set of linearized operations, with `state`, as a dead end. `reason` holds the keys that caused
   * the failure.
   */
  add(state: State, reason: KeySet): void {
    const hash = this.#bitsHash ^ this.#model.hash(state)
    this.#count++
    const entry = { bits: this.#bits.slice(), state, reason }
    const bucket = this.#byHash.get(hash)
    if (bucket === undefined) this.#byHash.set(hash, [entry])
    else bucket.push(entry)
  }

  /**
   * Looks up whether linearizing `operation` next, with the resulting `state`, is a known dead end. If so, returns the
   * keys that caused the failure; otherwise undefined.
   */
  reasonWith(operation: number, state: State): KeySet | undefined {
    if (this.#byHash.size === 0) return undefined
    const bucket = this.#byHash.get(this.#bitsHash ^ mix(operation + 1) ^ this.#model.hash(state))
    if (bucket === undefined) return undefined
    this.#bits[operation >> 5]! ^= 1 << (operation & 31)
    const found = bucket.find(
      (entry) => equalBits(entry.bits, this.#bits) && this.#model.equal(entry.state, state),
    )
    this.#bits[operation >> 5]! ^= 1 << (operation & 31)
    return found?.reason
  }
}

interface Failed<State> {
  readonly bits: Int32Array
  readonly state: State
  readonly reason: KeySet
}

function equalBits(left: Int32Array, right: Int32Array): boolean {
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) return false
  return true
}
