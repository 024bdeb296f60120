import type {
  CallOptions,
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
  RangeComparison,
} from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../block-context.ts'
import { type BatchedCall, CallBatcher } from './call-batcher.ts'

/** What one caller commits. */
export interface Change extends BatchedCall {
  /** Two changes must have a common name if one writes what the other compares or writes. */
  readonly names: readonly string[]
  readonly comparisons: readonly Comparison[]
  readonly ranges?: readonly RangeComparison[]
  readonly operations: readonly Operation[]
}

const VALUE_BYTES_MAX = 8 << 10

/** Small changes that are made at the same moment share one commit. They are independent, so the result is that of any order of them. */
export class CommitBatcher<Changed extends Change = Change> {
  readonly #store: KeyValueStore
  readonly #calls: CallBatcher<Changed, CommitResult>
  readonly #forAll: (changes: readonly Changed[]) => Operation | undefined

  /** `forAll` makes one more operation for the changes of a commit. */
  constructor(
    { store, runtime }: Pick<BlockContext, 'store' | 'runtime'>,
    forAll: (changes: readonly Changed[]) => Operation | undefined = () => undefined,
  ) {
    this.#store = store
    this.#forAll = forAll
    this.#calls = new CallBatcher(runtime.clock, (changes, options) => this.#send(changes, options))
  }

  /** `found` is of this change alone; `existed` and `numbers` are of the whole commit. */
  commit(change: Changed): Promise<CommitResult> {
    const { names, comparisons, operations } = change
    if (!operations.every(isSmall)) return this.#calls.sendAlone(change)
    return this.#calls.add(change, { names, keyCount: Math.max(comparisons.length, operations.length) })
  }

  async #send(changes: readonly Changed[], options: CallOptions): Promise<(CommitResult | undefined)[]> {
    const comparisons: Comparison[] = []
    const ranges: RangeComparison[] = []
    const operations: Operation[] = []
    for (const change of changes) {
      for (const comparison of change.comparisons) comparisons.push(comparison)
      if (change.ranges !== undefined) ranges.push(...change.ranges)
      for (const operation of change.operations) operations.push(operation)
    }
    const last = this.#forAll(changes)
    if (last !== undefined) operations.push(last)
    const transaction = ranges.length > 0 ? { comparisons, ranges, operations } : { comparisons, operations }
    const result = await this.#store.commit(transaction, options)
    if (result.committed || changes.length === 1) return changes.map(() => result)
    const allFound = [...result.found]
    return changes.map((change) => {
      const found = allFound.splice(0, change.comparisons.length)
      const held = change.comparisons.every(({ version }, i) => version === found[i])
      // It commits alone, so that a busy neighbour cannot starve it. That also tells whether its ranges held.
      if (held) return undefined
      return { committed: false, found }
    })
  }
}

const isSmall = (operation: Operation): boolean =>
  operation.kind === 'delete' || operation.value.length <= VALUE_BYTES_MAX
