import type {
  CallOptions,
  CommitResult,
  Comparison,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { type BatchedCall, CallBatcher } from '../core/batching/call-batcher.ts'
import { type Change, CommitBatcher } from '../core/batching/commit-batcher.ts'
import type { BlockContext } from '../core/block-context.ts'

/**
 * How long batching of lock acquisitions is suspended after an acquisition finds its lock taken. Each such failure
 * costs the whole batch an extra round trip.
 */
const UNBATCHED_MS = 1_000
const NO_NAMES: readonly string[] = []

interface Removal extends BatchedCall {
  readonly rows: readonly Comparison[]
}

/** Commits that acquire free locks or remove waiters. Concurrent ones are batched if the store prefers that. */
export class WaiterCommits {
  readonly #context: BlockContext
  readonly #acquisitions: CommitBatcher
  readonly #removals: CallBatcher<Removal, boolean>
  #unbatchedUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext) {
    this.#context = context
    this.#acquisitions = new CommitBatcher(context)
    this.#removals = new CallBatcher(context.runtime.clock, (removals, options) =>
      this.#removeAll(removals, options),
    )
  }

  /**
   * Sends a commit that acquires free locks, batched with others if possible. Requests with a lock name in common are
   * never batched together, because both would find that lock's queue empty.
   */
  async acquire(
    change: Required<Omit<Change, 'call' | 'common' | 'isInBurst'>>,
    options: CallOptions,
  ): Promise<CommitResult> {
    const { store, runtime } = this.#context
    const { names, comparisons, ranges, operations } = change
    const isBatched =
      runtime.clock.monotonicMs() >= this.#unbatchedUntilMs &&
      ranges.every(({ from, rows }) => rows.length === 0 && store.prefersSharedCalls?.(from))
    const result = await (isBatched
      ? this.#acquisitions.commit({ names, comparisons, ranges, operations, call: () => options })
      : store.commit({ comparisons, ranges, operations }, options))
    if (!result.committed) this.#unbatchedUntilMs = runtime.clock.monotonicMs() + UNBATCHED_MS
    return result
  }

  /** Deletes the rows, and returns whether all of them existed. */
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
