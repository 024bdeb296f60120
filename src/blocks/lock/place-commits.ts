import type { CallOptions, CommitResult } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../block-context.ts'
import { type Change, SharedCommits } from '../sharing/shared-commits.ts'

/** After a lock was not free. A take that fails costs all others in its commit another round. */
const TAKE_ALONE_MS = 1_000
const NOTHING: readonly never[] = []

/** Takes free locks, and removes places. Those of the same moment share a commit where the store prefers that. */
export class PlaceCommits {
  readonly #context: BlockContext
  readonly #takes: SharedCommits
  readonly #removals: SharedCommits
  #aloneUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext) {
    this.#context = context
    this.#takes = new SharedCommits(context)
    this.#removals = new SharedCommits(context)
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

  remove(places: readonly { readonly key: Uint8Array }[], options: CallOptions): Promise<CommitResult> {
    const { store } = this.#context
    const operations = places.map(({ key }) => ({ kind: 'delete', key }) as const)
    if (!places.every(({ key }) => store.prefersSharedCalls?.(key)))
      return store.commit({ operations }, options)
    return this.#removals.commit({ names: NOTHING, comparisons: NOTHING, operations, call: () => options })
  }
}
