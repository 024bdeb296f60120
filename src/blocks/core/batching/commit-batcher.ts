import { HandlerWrites, versionReliedOn, withoutRecording } from '../../../ports/key-value/handler-writes.ts'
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

/** One caller's part of a group commit: its comparisons and its operations. */
export interface Change extends BatchedCall {
  /**
   * Identifiers of the data that this change touches. Changes that share an identifier are never batched together. If
   * one change writes a key that another compares or writes, the two must share an identifier.
   */
  readonly names: readonly string[]
  readonly comparisons: readonly Comparison[]
  /** Further comparisons, which follow the others in `found`. A batch sends each of these objects once. */
  readonly common?: readonly Comparison[]
  readonly ranges?: readonly RangeComparison[]
  readonly operations: readonly Operation[]
}

const VALUE_BYTES_MAX = 8 << 10

/**
 * Group commit for small changes that are made in the same tick. The changes of a batch are independent, so the result
 * equals that of any serial order.
 */
export class CommitBatcher<Changed extends Change = Change> {
  readonly #store: KeyValueStore
  readonly #calls: CallBatcher<Changed, CommitResult>
  readonly #extraOperation: (changes: readonly Changed[]) => Operation | undefined

  /** `extraOperation` is called with the changes of each batch, and may return one operation to add to its commit. */
  constructor(
    { store, runtime }: Pick<BlockContext, 'store' | 'runtime'>,
    extraOperation: (changes: readonly Changed[]) => Operation | undefined = () => undefined,
  ) {
    this.#store = store
    this.#extraOperation = extraOperation
    this.#calls = new CallBatcher(runtime.clock, (changes, options) =>
      withoutRecording(() => this.#send(changes, options)),
    )
  }

  /**
   * Commits a change, possibly in a batch with others. In the result, `found` and `existed` begin with the entries of this
   * change; `numbers` refers to the whole batch.
   */
  commit(change: Changed): Promise<CommitResult> {
    const { names, comparisons, operations } = change
    const keyCount = Math.max(comparisons.length, operations.length)
    const committing = operations.every(isSmall)
      ? this.#calls.add(change, { names, keyCount })
      : this.#calls.sendAlone(change)
    const writes = HandlerWrites.current(this.#store)
    if (writes === undefined) return committing
    return committing.then((result) => {
      writes.record(versionReliedOn(change, result))
      return result
    })
  }

  async #send(changes: readonly Changed[], options: CallOptions): Promise<(CommitResult | undefined)[]> {
    const comparisons: Comparison[] = []
    const ranges: RangeComparison[] = []
    const operations: Operation[] = []
    const common: Comparison[] = []
    for (const change of changes) {
      for (const comparison of change.common ?? []) if (!common.includes(comparison)) common.push(comparison)
      for (const comparison of change.comparisons) comparisons.push(comparison)
      if (change.ranges !== undefined) ranges.push(...change.ranges)
      for (const operation of change.operations) operations.push(operation)
    }
    comparisons.push(...common)
    const extra = this.#extraOperation(changes)
    if (extra !== undefined) operations.push(extra)
    const transaction = ranges.length > 0 ? { comparisons, ranges, operations } : { comparisons, operations }
    const result = await this.#store.commit(transaction, options)
    if (changes.length === 1) return [result]
    if (result.committed) {
      let end = 0
      return changes.map(({ operations: { length } }) => ({
        ...result,
        existed: result.existed.slice(end, (end += length)),
      }))
    }
    const allFound = [...result.found]
    return changes.map((change) => {
      const found = allFound.splice(0, change.comparisons.length)
      const { common: own = [] } = change
      for (const comparison of own) found.push(result.found[comparisons.lastIndexOf(comparison)]!)
      const held = [...change.comparisons, ...own].every(({ version }, i) => version === found[i])
      // This change's version checks passed, so another change probably failed the batch. Return undefined to retry
      // this change alone, where conflicts of other changes cannot starve it. The retry also evaluates its range
      // comparisons separately.
      if (held) return undefined
      return { committed: false, found }
    })
  }
}

const isSmall = (operation: Operation): boolean =>
  operation.kind === 'delete' || operation.value.length <= VALUE_BYTES_MAX
