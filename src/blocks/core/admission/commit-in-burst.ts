import { text } from '../../../foundation/bytes.ts'
import type {
  CallOptions,
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'
import { keepsCommitOrder, sharesCallsInBursts } from '../../../ports/key-value/pipelining.ts'
import { CommitBatcher } from '../batching/commit-batcher.ts'
import type { BlockContext } from '../block-context.ts'
import { isInBurst } from './admit.ts'
import type { CallKind } from './call-queue.ts'

const batchers = new WeakMap<KeyValueStore, CommitBatcher>()

/**
 * Commits like `store.commit`. While calls of this kind are queued, it may share a commit with others, and only `committed`
 * and `found` are then its own.
 */
export function commitInBurst(
  context: BlockContext,
  kind: CallKind,
  change: { readonly comparisons: readonly Comparison[]; readonly operations: readonly Operation[] },
  call: CallOptions,
): Promise<CommitResult> {
  const { store, runtime } = context
  const { signal, timeoutMs } = call
  // A conflict reorders the members of a batch, and a store that keeps their order sends commits together anyway.
  const mayShare = sharesCallsInBursts(store) && !keepsCommitOrder(store)
  if (!mayShare || timeoutMs === undefined || !isInBurst(context, kind)) return store.commit(change, call)
  const batcher = batchers.get(store) ?? new CommitBatcher(context)
  batchers.set(store, batcher)
  const deadlineMs = runtime.clock.monotonicMs() + timeoutMs
  return batcher.commit({
    ...change,
    names: [...change.comparisons, ...change.operations].map(({ key }) => text(key)),
    call: () => ({ signal, timeoutMs: Math.max(1, deadlineMs - runtime.clock.monotonicMs()) }),
  })
}
