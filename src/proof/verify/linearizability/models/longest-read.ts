import type { Pruning, PruningFor } from '../search/compiled-model.ts'
import type { InternedModel } from '../search/interned-model.ts'

/** A state that only grows at its end, such as an append-only list or string. */
export interface Growth<State, Read> {
  lengthOf(state: State): number
  /** Whether the state is a prefix of the read. Its first `from` elements are already known to match. */
  begins(whole: Read, state: State, from: number): boolean
  readLengthOf(read: Read): number
  readBegins(whole: Read, beginning: Read): boolean
}

/**
 * Pruning rules for the linearizability search on append-only lists and strings. The state must pass through every
 * value that was read, shortest first, and each of those is a prefix of the longest. So a state that is longer than a
 * read that is not yet linearized makes that read impossible. A state that is not a prefix of the longest read makes
 * all reads of at least its length impossible.
 *
 * `reads` holds each operation's result, or undefined for writes.
 */
export function longestRead<State, Read>(
  compiled: Pick<InternedModel<State, never, never>, 'states'>,
  reads: readonly (Read | undefined)[],
  growth: Growth<State, Read>,
): PruningFor {
  const lengths = Int32Array.from(reads, (read) => (read === undefined ? -1 : growth.readLengthOf(read)))
  /**
   * Caches whether one read's result is a prefix of the longest read's result. `compared.get(longest)[operation]` is 1
   * for yes, 2 for no, and 0 if not yet computed.
   */
  const compared = new Map<number, Uint8Array>()
  const isBeginning = (operation: number, longest: number): boolean => {
    let answers = compared.get(longest)
    if (answers === undefined) compared.set(longest, (answers = new Uint8Array(reads.length)))
    answers[operation] ||= growth.readBegins(reads[longest]!, reads[operation]!) ? 1 : 2
    return answers[operation] === 1
  }
  return (chosen) => {
    const longest = chosen.reduce(
      (most, operation) => (lengths[operation]! > (most < 0 ? -1 : lengths[most]!) ? operation : most),
      -1,
    )
    const contradicts = chosen.some(
      (operation) => lengths[operation]! >= 0 && !isBeginning(operation, longest),
    )
    const whole = longest < 0 ? undefined : reads[longest]!
    return new LongestRead(compiled.states, whole, lengths, growth, chosen, contradicts)
  }
}

class LongestRead<State, Read> implements Pruning {
  readonly #states: readonly State[]
  readonly #growth: Growth<State, Read>
  /** The length of each read's result, indexed by operation; -1 for operations that are not reads. */
  readonly #lengths: Int32Array
  readonly #longest: Read | undefined
  readonly #isContradiction: boolean
  /** For each result length, the number of reads that are not yet linearized. `#leftInAll` is their total. */
  readonly #left: Int32Array
  #leftInAll = 0
  /** For each state, whether it is a prefix of the longest read. */
  readonly #onTheWay: (boolean | undefined)[] = []

  constructor(
    states: readonly State[],
    longest: Read | undefined,
    lengths: Int32Array,
    growth: Growth<State, Read>,
    chosen: Int32Array,
    isContradiction: boolean,
  ) {
    this.#states = states
    this.#growth = growth
    this.#lengths = lengths
    this.#longest = longest
    this.#left = new Int32Array(longest === undefined ? 0 : growth.readLengthOf(longest) + 1)
    for (const operation of chosen) this.removed(operation)
    this.#isContradiction = isContradiction
  }

  isContradiction(): boolean {
    return this.#isContradiction
  }

  placed(operation: number): void {
    this.#count(this.#lengths[operation]!, -1)
  }

  removed(operation: number): void {
    this.#count(this.#lengths[operation]!, 1)
  }

  loses(before: number, _: number, after: number): boolean {
    if (this.#leftInAll === 0) return false
    const from = this.#growth.lengthOf(this.#states[before]!)
    const to = this.#growth.lengthOf(this.#states[after]!)
    for (let length = from; length < to && length < this.#left.length; length++)
      if (this.#left[length]! > 0) return true
    return !this.#isOnTheWay(after, this.#onTheWay[before] === true ? from : 0)
  }

  #isOnTheWay(state: number, from: number): boolean {
    return (this.#onTheWay[state] ??= this.#growth.begins(this.#longest!, this.#states[state]!, from))
  }

  #count(length: number, change: number): void {
    if (length < 0) return
    this.#left[length]! += change
    this.#leftInAll += change
  }
}
