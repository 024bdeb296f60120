import type { HistoryValue } from '../../history/event.ts'
import type { Operation } from '../../history/operation.ts'
import { valueKey } from '../../history/value/value-key.ts'
import type { Pruning, PruningFor } from '../search/compiled-model.ts'
import type { InternedModel } from '../search/interned-model.ts'
import type { QueueInput, QueueOutput } from './queue-operation.ts'

/**
 * Pruning rules for the linearizability search on FIFO queues. An "unknown" operation is one with an unknown outcome.
 *
 * - If one element's dequeue returned before another's was called, the first element was enqueued first.
 * - An unknown dequeue cannot remove an element that an acknowledged dequeue has yet to return.
 * - An element that no dequeue returned can only be removed by an unknown dequeue. Enough unknown dequeues must
 *   therefore remain to remove all such elements that are ahead of an element that must still be returned.
 * - An unknown enqueue of an element that no dequeue returned can be treated as not having happened.
 * - If no dequeue is unknown, the nth element enqueued is the nth dequeued.
 */
export function firstInFirstOut(
  compiled: Pick<InternedModel<readonly HistoryValue[], never, never>, 'states'>,
  operations: readonly Operation<QueueInput, QueueOutput>[],
): PruningFor {
  const numbered = new NumberedQueue(compiled.states, operations)
  return (chosen) => new FirstInFirstOut(numbered, chosen)
}

/**
 * The kinds of queue operation. `TAKE` is a dequeue that returned an element, and `UNKNOWN_DEQUEUE` one whose result is
 * unknown.
 */
const ENQUEUE = 1
const TAKE = 2
const UNKNOWN_DEQUEUE = 3

class NumberedQueue {
  readonly kinds: Uint8Array
  /** For each operation, the number of the element that it enqueued or dequeued; -1 if there is none. */
  readonly elementOf: Int32Array
  readonly isRequired: Uint8Array
  readonly calls: Float64Array
  readonly returns: Float64Array
  readonly #numbers = new Map<string, number>()
  readonly #states: readonly (readonly HistoryValue[])[]
  readonly #contents: (Int32Array | undefined)[] = []

  constructor(
    states: readonly (readonly HistoryValue[])[],
    operations: readonly Operation<QueueInput, QueueOutput>[],
  ) {
    this.#states = states
    this.kinds = new Uint8Array(operations.length)
    this.elementOf = new Int32Array(operations.length).fill(-1)
    this.isRequired = Uint8Array.from(operations, ({ outcome }) => (outcome === 'ok' ? 1 : 0))
    this.calls = Float64Array.from(operations, ({ call }) => call)
    this.returns = Float64Array.from(
      operations,
      ({ return: returned }) => returned ?? Number.POSITIVE_INFINITY,
    )
    for (let i = 0; i < operations.length; i++) {
      const { input, output, outcome } = operations[i]!
      if (input.kind === 'enqueue') {
        this.kinds[i] = ENQUEUE
        this.elementOf[i] = this.#numberOf(input.element)
      } else if (outcome !== 'ok' || output === undefined) {
        this.kinds[i] = UNKNOWN_DEQUEUE
      } else if (output !== null) {
        this.kinds[i] = TAKE
        this.elementOf[i] = this.#numberOf(output)
      }
    }
  }

  get elements(): number {
    return this.#numbers.size
  }

  contentsOf(state: number): Int32Array {
    return (this.#contents[state] ??= Int32Array.from(this.#states[state]!, (each) => this.#numberOf(each)))
  }

  #numberOf(element: HistoryValue): number {
    const key = valueKey(element)
    let number = this.#numbers.get(key)
    if (number === undefined) this.#numbers.set(key, (number = this.#numbers.size))
    return number
  }
}

/**
 * The earliest and latest position that a dequeue can have among all dequeues that returned an element, given their
 * call and return times.
 */
interface Ranks {
  readonly from: number
  readonly to: number
}

class FirstInFirstOut implements Pruning {
  readonly #queue: NumberedQueue
  /**
   * Three counters per queue element. `#takes` counts the dequeues that returned the element, and `#takesLeft` counts
   * those not yet linearized. `#enqueuesLeft` counts the element's enqueues that are not yet linearized.
   */
  readonly #takesLeft: Int32Array
  readonly #enqueuesLeft: Int32Array
  readonly #takes: Int32Array
  #unknownDequeuesLeft = 0
  #enqueued = 0
  readonly #placed: Uint8Array
  readonly #isContradiction: boolean
  /**
   * For each element, the positions that its dequeues can have in the order of all dequeues. Undefined if any dequeue
   * has an unknown outcome.
   */
  readonly #ranks: readonly (readonly Ranks[])[] | undefined
  readonly #takesInAll: number

  /** The enqueues of elements that are enqueued and dequeued exactly once, sorted by when the dequeue returned. */
  readonly #enqueues: readonly number[]
  readonly #takeCalls: Float64Array
  readonly #takeReturns: Float64Array
  /** For each enqueue, its index in `#enqueues`; -1 for other operations. */
  readonly #placeOf: Int32Array
  /** The index in `#enqueues` of the first enqueue that is not yet linearized. */
  #firstLeft = 0

  constructor(queue: NumberedQueue, chosen: Int32Array) {
    this.#queue = queue
    const { kinds, elementOf, calls, returns } = queue
    this.#takesLeft = new Int32Array(queue.elements)
    this.#enqueuesLeft = new Int32Array(queue.elements)
    this.#placed = new Uint8Array(kinds.length)
    const takes: number[] = []
    const enqueueOf = new Int32Array(queue.elements).fill(-1)
    for (const operation of chosen) {
      this.#count(operation, 1)
      if (kinds[operation] === TAKE) takes.push(operation)
      if (kinds[operation] === ENQUEUE) enqueueOf[elementOf[operation]!] = operation
    }
    this.#takes = this.#takesLeft.slice()
    this.#takesInAll = takes.length
    this.#isContradiction = this.#takes.some((count, element) => count > this.#enqueuesLeft[element]!)
    this.#ranks = this.#unknownDequeuesLeft > 0 ? undefined : ranksOf(takes, queue)

    const once = takes
      .filter((take) => this.#takes[elementOf[take]!] === 1 && this.#enqueuesLeft[elementOf[take]!] === 1)
      .sort((left, right) => returns[left]! - returns[right]!)
    this.#enqueues = once.map((take) => enqueueOf[elementOf[take]!]!)
    this.#takeCalls = Float64Array.from(once, (take) => calls[take]!)
    this.#takeReturns = Float64Array.from(once, (take) => returns[take]!)
    this.#placeOf = new Int32Array(kinds.length).fill(-1)
    for (const [place, enqueue] of this.#enqueues.entries()) this.#placeOf[enqueue] = place
  }

  /** Whether an element was dequeued more often than it was enqueued. */
  isContradiction(): boolean {
    return this.#isContradiction
  }

  placed(operation: number): void {
    this.#placed[operation] = 1
    this.#count(operation, -1)
    if (this.#queue.kinds[operation] === ENQUEUE) this.#enqueued++
    if (this.#placeOf[operation] !== this.#firstLeft) return
    while (this.#firstLeft < this.#enqueues.length && this.#placed[this.#enqueues[this.#firstLeft]!] === 1)
      this.#firstLeft++
  }

  removed(operation: number): void {
    this.#placed[operation] = 0
    this.#count(operation, 1)
    if (this.#queue.kinds[operation] === ENQUEUE) this.#enqueued--
    const place = this.#placeOf[operation]!
    if (place >= 0 && place < this.#firstLeft) this.#firstLeft = place
  }

  loses(before: number, operation: number, after: number): boolean {
    const kind = this.#queue.kinds[operation]!
    if (kind === ENQUEUE) return this.#enqueueLoses(operation, after)
    return kind === UNKNOWN_DEQUEUE && before !== after && this.#takesWhatIsNeeded(before, after)
  }

  #enqueueLoses(operation: number, after: number): boolean {
    const { elementOf, isRequired } = this.#queue
    const element = elementOf[operation]!
    if (isRequired[operation] === 0 && this.#takes[element] === 0) return true
    const place = this.#placeOf[operation]!
    if (place >= 0 && this.#firstLeft < this.#enqueues.length)
      if (this.#takeReturns[this.#firstLeft]! < this.#takeCalls[place]!) return true
    if (this.#ranks !== undefined && this.#enqueued < this.#takesInAll) {
      const rank = this.#enqueued
      if (!this.#ranks[element]!.some(({ from, to }) => from <= rank && rank <= to)) return true
    }
    return this.#takesLeft[element]! > 0 && this.#enqueuesLeft[element] === 1 && this.#isBlocked(after)
  }

  /**
   * Whether the queue's last element can never reach the front. An element that no dequeue returned can only be removed
   * by a dequeue with an unknown outcome. The last element is stuck if there are too few such dequeues left to remove
   * all such elements ahead of it.
   */
  #isBlocked(state: number): boolean {
    const contents = this.#queue.contentsOf(state)
    let untaken = 0
    for (let i = 0; i < contents.length - 1; i++) if (this.#takes[contents[i]!] === 0) untaken++
    return untaken > this.#unknownDequeuesLeft && this.#isOnlyCopy(contents)
  }

  #isOnlyCopy(contents: Int32Array): boolean {
    return contents.indexOf(contents[contents.length - 1]!) === contents.length - 1
  }

  #takesWhatIsNeeded(before: number, after: number): boolean {
    const taken = this.#queue.contentsOf(before)[0]!
    let supply = this.#enqueuesLeft[taken]!
    for (const element of this.#queue.contentsOf(after)) if (element === taken) supply++
    return supply < this.#takesLeft[taken]!
  }

  #count(operation: number, change: number): void {
    const element = this.#queue.elementOf[operation]!
    const kind = this.#queue.kinds[operation]
    if (kind === ENQUEUE) this.#enqueuesLeft[element]! += change
    else if (kind === TAKE) this.#takesLeft[element]! += change
    else if (kind === UNKNOWN_DEQUEUE) this.#unknownDequeuesLeft += change
  }
}

function ranksOf(
  takes: readonly number[],
  { calls, returns, elementOf, elements }: NumberedQueue,
): Ranks[][] {
  const ranks: Ranks[][] = Array.from({ length: elements }, () => [])
  const byCall = Float64Array.from(takes, (take) => calls[take]!).sort()
  const byReturn = Float64Array.from(takes, (take) => returns[take]!).sort()
  for (const take of takes) {
    const from = countBelow(byReturn, calls[take]!)
    const to = countBelow(byCall, returns[take]!) - 1
    ranks[elementOf[take]!]!.push({ from, to })
  }
  return ranks
}

/** Counts the numbers in `sorted` that are less than `than`. */
function countBelow(sorted: Float64Array, than: number): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (sorted[middle]! < than) low = middle + 1
    else high = middle
  }
  return low
}
