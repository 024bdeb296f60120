import { assert } from '../../../../foundation/assert.ts'
import type { PartSearch } from '../specification.ts'
import type { CompiledModel } from './compiled-model.ts'
import { FailedConfigurations } from './failed-configurations.ts'
import { addKeys, emptyKeySet, hasAnyKey, hasEveryKey, type KeySet, union } from './key-set.ts'

/**
 * The positions of an operation's call and return in the order of all events. `returned` is undefined if its outcome is
 * unknown.
 */
export interface Interval {
  readonly call: number
  readonly returned: number | undefined
}

/** A frame of the backtracking stack: one linearized operation, and the search state to restore when it is undone. */
interface Frame<State> {
  readonly operation: number
  readonly state: State
  readonly cursor: number
  readonly pending: number
  readonly stateBeforePending: State
  readonly reach: KeySet | undefined
  readonly reason: KeySet
  /** Whether the choice was forced, so that backtracking need not try alternatives. */
  readonly forced: boolean
}

/**
 * Searches for an order of the operations that the model accepts and that respects real time. This is Wing
 * and Gong's search (1993) over a doubly linked list of calls and returns, with Lowe's memoization of failed
 * configurations (2017). DESIGN.md explains why each shortcut is sound.
 */
export class VersionedSearch<State> implements PartSearch {
  readonly #intervals: readonly Interval[]
  readonly #model: CompiledModel<State>
  /**
   * A linked list, in event order, of the calls and returns of the acknowledged operations that are not yet linearized.
   * Entry 2i is the call of operation i, entry 2i + 1 is its return, and the last entry is the list's head.
   */
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #head: number
  /** The operations with an unknown outcome, in call order. */
  readonly #optional: readonly number[]
  readonly #placed: Uint8Array
  /**
   * For each condition that operations depend on, such as a key having a certain version: how many acknowledged
   * operations that need it are not yet linearized.
   */
  readonly #needed: Int32Array
  readonly #failed: FailedConfigurations<State>
  readonly #stack: Frame<State>[] = []
  readonly #isContradiction: boolean
  readonly #places: Int32Array
  #required: number
  #placedRequired = 0
  steps = 0

  #state: State
  /**
   * The next operation to try. A non-negative value is an entry of the linked list `#next`. The values -1, -2 … select
   * the entries of `#optional`, the operations with an unknown outcome.
   */
  #cursor: number
  /**
   * The last linearized operation if its outcome is unknown, and otherwise -1. The search continues from such an
   * operation only with operations that depend on it (see `#pendingCouldWait`).
   */
  #pending = -1
  #stateBeforePending: State
  /** The keys that can affect the earliest-returning operation that is not yet linearized. Caches `#currentReach`. */
  #reach: KeySet | undefined = undefined
  /** The keys responsible for the failure of the choices tried so far in this configuration. */
  #reason: KeySet
  readonly #noKeys: KeySet

  /** `places` maps each operation's index in `intervals` to the id under which `order` reports it. */
  constructor(intervals: readonly Interval[], model: CompiledModel<State>, places: Int32Array) {
    this.#places = places
    this.#intervals = intervals
    this.#model = model
    const count = intervals.length
    const entries: number[] = []
    const optional: number[] = []
    for (let i = 0; i < count; i++) {
      if (intervals[i]!.returned === undefined) optional.push(i)
      else entries.push(2 * i, 2 * i + 1)
    }
    entries.sort((left, right) => this.#time(left) - this.#time(right))
    this.#head = 2 * count
    this.#next = new Int32Array(2 * count + 1)
    this.#previous = new Int32Array(2 * count + 1)
    let last = this.#head
    for (const entry of entries) {
      this.#next[last] = entry
      this.#previous[entry] = last
      last = entry
    }
    this.#next[last] = this.#head
    this.#previous[this.#head] = last

    this.#optional = optional.sort((left, right) => intervals[left]!.call - intervals[right]!.call)
    this.#placed = new Uint8Array(count)
    this.#needed = new Int32Array(model.facts)
    for (let i = 0; i < count; i++) if (intervals[i]!.returned !== undefined) this.#countNeeds(i, 1)
    this.#failed = new FailedConfigurations(count, model)
    this.#required = count - optional.length
    this.#state = this.#stateBeforePending = model.initial
    this.#cursor = this.#next[this.#head]!
    this.#reason = this.#noKeys = emptyKeySet(model.keys)
    this.#isContradiction = model.isContradiction()
  }

  run(stepsMax: number): 'valid' | 'invalid' | undefined {
    if (this.#isContradiction) return 'invalid'
    const end = this.steps + stepsMax
    while (this.#placedRequired < this.#required) {
      if (this.steps >= end) return undefined
      this.steps++
      const operation = this.#nextCandidate()
      if (operation === NONE) {
        if (!this.#backtrack()) return 'invalid'
      } else if (operation !== SKIP && this.#isWithinReach(operation)) {
        this.#tryToPlace(operation)
      }
    }
    return 'valid'
  }

  order(): readonly number[] {
    return this.#stack.map(({ operation }) => this.#places[operation]!)
  }

  lastStates(count: number): string[] {
    const states = [...this.#stack.map(({ state }) => state).slice(1), this.#state]
    return states.slice(-count).map((state) => this.#model.describe(state))
  }

  get memoryBytes(): number {
    return this.#failed.memoryBytes + 200 * this.#intervals.length
  }

  /**
   * Returns the next operation to try: first the acknowledged ones in call order, then those with an unknown outcome.
   */
  #nextCandidate(): number {
    if (this.#cursor >= 0) {
      const entry = this.#cursor
      if ((entry & 1) === 0) {
        this.#cursor = this.#next[entry]!
        return entry >> 1
      }
      this.#cursor = -1
    }
    const place = -1 - this.#cursor
    const operation = this.#optional[place]
    if (operation === undefined) return NONE
    if (this.#intervals[operation]!.call > this.#firstReturn()) return NONE
    this.#cursor--
    return this.#placed[operation] === 1 || this.#standsBehindAnother(place) ? SKIP : operation
  }

  #tryToPlace(operation: number): void {
    const isOptional = this.#isOptional(operation)
    for (const predecessor of this.#model.predecessors(operation)) if (this.#placed[predecessor] === 0) return
    const after = this.#model.step(this.#state, operation)
    if (after === undefined) return
    const changesNothing = this.#model.equal(after, this.#state)
    if (isOptional && changesNothing) return
    if (!changesNothing && this.#endsWhatIsNeeded(operation)) return
    if (this.#pending >= 0 && this.#pendingCouldWait(operation, isOptional, after)) return
    // Dead ends are not memoized after an operation with an unknown outcome, so skip the lookup. The choices after such
    // an operation also depend on the previous state, which the memo does not store.
    const failed = isOptional ? undefined : this.#failed.reasonWith(operation, after)
    if (failed !== undefined) {
      this.#reason = union(this.#reason, failed)
      return
    }

    this.#stack.push({
      operation,
      state: this.#state,
      cursor: this.#cursor,
      pending: this.#pending,
      stateBeforePending: this.#stateBeforePending,
      reach: this.#reach,
      reason: this.#reason,
      forced: changesNothing && this.#model.observes(operation),
    })
    this.#stateBeforePending = this.#state
    this.#pending = isOptional ? operation : -1
    this.#state = after
    // Recompute the relevant keys (`#reach`) only after an acknowledged operation. Linearizing an operation with an
    // unknown outcome does not change which operations are candidates.
    if (!isOptional) this.#reach = undefined
    this.#reason = this.#noKeys
    this.#place(operation, isOptional)
    this.#cursor = this.#next[this.#head]!
  }

  /**
   * Whether linearizing `operation` right after `#pending`, an operation with an unknown outcome, is redundant. It is
   * redundant if swapping the two, or omitting `#pending`, gives the same state, because another branch of the search
   * covers those cases.
   */
  #pendingCouldWait(operation: number, isOptional: boolean, after: State): boolean {
    const without = this.#model.step(this.#stateBeforePending, operation)
    if (without === undefined) return false
    if (this.#model.equal(without, after)) return true
    // If A and B both have an unknown outcome, the swap test below could prune both A, B and B, A. Keep the order that
    // has the lower index first.
    if (isOptional && this.#pending < operation) return false
    const swapped = this.#model.step(without, this.#pending)
    return swapped !== undefined && this.#model.equal(swapped, after)
  }

  /**
   * Whether `operation` would overwrite a version or value that a remaining acknowledged operation has yet to observe.
   */
  #endsWhatIsNeeded(operation: number): boolean {
    const needs = this.#isOptional(operation) ? [] : this.#model.needs(operation)
    for (const fact of this.#model.ends(this.#state, operation)) {
      if (this.#needed[fact]! > (needs.includes(fact) ? 1 : 0)) return true
    }
    return false
  }

  #countNeeds(operation: number, change: number): void {
    for (const fact of this.#model.needs(operation)) this.#needed[fact]! += change
  }

  /**
   * Undoes choices back to the last one that touched a key involved in the failure, and that has alternatives. Returns
   * false if there is none.
   */
  #backtrack(): boolean {
    let reason = union(this.#reason, this.#currentReach())
    let remember = true
    for (;;) {
      const frame = this.#stack.pop()
      if (frame === undefined) return false
      const { operation } = frame
      if (remember && this.#pending < 0) this.#failed.add(this.#state, reason)
      // Memoize only the dead end itself. The earlier search states that this loop unwinds can only lead back to that
      // dead end, so they need no entries of their own.
      remember = false
      this.#unplace(operation)
      this.#state = frame.state
      this.#cursor = frame.cursor
      this.#pending = frame.pending
      this.#stateBeforePending = frame.stateBeforePending
      this.#reach = frame.reach
      // The failure does not involve this operation's keys, so any alternative would fail in the same way.
      if (!hasAnyKey(reason, this.#model.touches(operation))) continue
      this.#reason = union(frame.reason, reason)
      if (!frame.forced) return true
      reason = reason.slice()
      addKeys(reason, this.#model.touches(operation))
    }
  }

  #isWithinReach(operation: number): boolean {
    return this.#model.keys === 1 || hasAnyKey(this.#currentReach(), this.#model.touches(operation))
  }

  /**
   * Returns the keys that matter for the search's next choice. The set starts with the keys of X, the remaining
   * operation that returns first. It then grows by the keys of every operation that could precede X and shares a key
   * with the set. Operations on other keys cannot affect X, so the search postpones them.
   */
  #currentReach(): KeySet {
    if (this.#reach !== undefined) return this.#reach
    const reach = emptyKeySet(this.#model.keys)
    const firstReturnEntry = this.#firstReturnEntry()
    addKeys(reach, this.#model.touches(firstReturnEntry >> 1))
    const firstReturn = this.#time(firstReturnEntry)
    for (let grown = this.#model.keys > 1; grown;) {
      grown = false
      const join = (operation: number): void => {
        const keys = this.#model.touches(operation)
        if (keys.length === 1 || !hasAnyKey(reach, keys) || hasEveryKey(reach, keys)) return
        addKeys(reach, keys)
        grown = true
      }
      for (let entry = this.#next[this.#head]!; entry !== firstReturnEntry; entry = this.#next[entry]!)
        join(entry >> 1)
      for (const operation of this.#optional) {
        if (this.#intervals[operation]!.call > firstReturn) break
        if (this.#placed[operation] === 0) join(operation)
      }
    }
    return (this.#reach = reach)
  }

  #place(operation: number, isOptional: boolean): void {
    this.#placed[operation] = 1
    this.#failed.toggle(operation)
    if (isOptional) return
    this.#placedRequired++
    this.#countNeeds(operation, -1)
    for (let entry = 2 * operation; entry <= 2 * operation + 1; entry++) {
      this.#next[this.#previous[entry]!] = this.#next[entry]!
      this.#previous[this.#next[entry]!] = this.#previous[entry]!
    }
  }

  #unplace(operation: number): void {
    this.#placed[operation] = 0
    this.#failed.toggle(operation)
    if (this.#isOptional(operation)) return
    this.#placedRequired--
    this.#countNeeds(operation, 1)
    for (let entry = 2 * operation + 1; entry >= 2 * operation; entry--) {
      this.#next[this.#previous[entry]!] = entry
      this.#previous[this.#next[entry]!] = entry
    }
  }

  /** Whether an operation with an unknown outcome must wait for an equivalent one that was called earlier. */
  #standsBehindAnother(place: number): boolean {
    const operation = this.#optional[place]!
    for (let i = 0; i < place; i++) {
      const other = this.#optional[i]!
      if (this.#placed[other] === 0 && this.#model.sameEffect(other, operation)) return true
    }
    return false
  }

  #firstReturn(): number {
    return this.#time(this.#firstReturnEntry())
  }

  #firstReturnEntry(): number {
    let entry = this.#next[this.#head]!
    while ((entry & 1) === 0) {
      assert(entry !== this.#head, 'a required operation that is not placed has its return in the list')
      entry = this.#next[entry]!
    }
    return entry
  }

  #time(entry: number): number {
    const interval = this.#intervals[entry >> 1]!
    return (entry & 1) === 0 ? interval.call : interval.returned!
  }

  #isOptional(operation: number): boolean {
    return this.#intervals[operation]!.returned === undefined
  }
}

const NONE = -1
const SKIP = -2
