import type {
  CallOptions,
  CommitResult,
  Comparison,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { type BatchedCall, CallBatcher } from '../core/batching/call-batcher.ts'
import { type Change, CommitBatcher } from '../core/batching/commit-batcher.ts'
import type { BlockContext } from '../core/block-context.ts'

/** Takes go alone for this long after a lock was not free: a take that fails costs all others in its commit another round. */
const TAKE_ALONE_MS = 1_000
const NO_NAMES: readonly string[] = []

interface Removal extends BatchedCall {
  readonly rows: readonly Comparison[]
}

/** Takes free locks, and removes places. Those of the same moment share a commit where the store prefers that. */
export class PlaceCommits {
  readonly #context: BlockContext
  readonly #takes: CommitBatcher
  readonly #removals: CallBatcher<Removal, boolean>
  #aloneUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext) {
    this.#context = context
    this.#takes = new CommitBatcher(context)
    this.#removals = new CallBatcher(context.runtime.clock, (removals, options) =>
      this.#removeAll(removals, options),
    )
  }

  /** `names` are those of the locks: two takes of one lock would both find its queue empty. */
  async take(take: Required<Omit<Change, 'call'>>, options: CallOptions): Promise<CommitResult> {
    const { store, runtime } = this.#context
    const { names, comparisons, ranges, operations } = take
    const isShared =
      runtime.clock.monotonicMs() >= this.#aloneUntilMs &&
      ranges.every(({ from, rows }) => rows.length === 0 && store.prefersSharedCalls?.(from))
    const result = await (isShared
      ? this.#takes.commit({ names, comparisons, ranges, operations, call: () => options })
      : store.commit({ comparisons, ranges, operations }, options))
    if (!result.committed) this.#aloneUntilMs = runtime.clock.monotonicMs() + TAKE_ALONE_MS
    return result
  }

  /** Whether all of these rows were there. */
  remove(rows: readonly Comparison[], options: CallOptions): Promise<boolean> {
    const removal = { rows, call: () => options }
    return rows.every(({ key }) => this.#context.store.prefersSharedCalls?.(key))
      ? this.#removals.add(removal, { keyCount: rows.length, names: NO_NAMES })
      : this.#removals.sendAlone(removal)
  }

  async #removeAll(removals: readonly Removal[], options: CallOptions): Promise<boolean[]> {
    const operations: Operation[] = []
    for (const { rows } of removals) for (const { key } of rows) operations.push({ kind: 'delete', key })
    const result = await this.#context.store.commit({ operations }, options)
    let end = 0
    return removals.map(
      ({ rows }) => result.committed && !result.existed.slice(end, (end += rows.length)).includes(false),
    )
  }
}
