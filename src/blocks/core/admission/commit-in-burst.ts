import { assert } from '../../../foundation/assert.ts'
import { text } from '../../../foundation/bytes.ts'
import type {
  CallOptions,
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
  PutOptions,
  Written,
} from '../../../ports/key-value/key-value-store.ts'
import { keepsCommitOrder, sharesCallsInBursts } from '../../../ports/key-value/pipelining.ts'
import { CommitBatcher } from '../batching/commit-batcher.ts'
import type { BlockContext } from '../block-context.ts'
import { isInBurst } from './admit.ts'
import type { CallKind } from './call-queue.ts'

const batchers = new WeakMap<KeyValueStore, CommitBatcher>()

/** A conflict reorders the members of a batch, and a store that keeps their order sends commits together anyway. */
const sharesCommits = (context: BlockContext, kind: CallKind): boolean =>
  sharesCallsInBursts(context.store) && !keepsCommitOrder(context.store) && isInBurst(context, kind)

/**
 * Commits like `store.commit`. While calls of this kind are queued, it may share a commit with others, and
 * `numbers` then refers to the whole commit.
 */
export function commitInBurst(
  context: BlockContext,
  kind: CallKind,
  change: { readonly comparisons: readonly Comparison[]; readonly operations: readonly Operation[] },
  call: CallOptions,
): Promise<CommitResult> {
  const { store, runtime } = context
  const { signal, timeoutMs } = call
  if (timeoutMs === undefined || !sharesCommits(context, kind)) return store.commit(change, call)
  const batcher = batchers.getOrInsertComputed(store, () => new CommitBatcher(context))
  const deadlineMs = runtime.clock.monotonicMs() + timeoutMs
  return batcher.commit({
    ...change,
    isInBurst: true,
    names: [...change.comparisons, ...change.operations].map(({ key }) => text(key)),
    call: () => ({ signal, timeoutMs: Math.max(1, deadlineMs - runtime.clock.monotonicMs()) }),
  })
}

/** Writes like `store.put`. While calls of this kind are queued, a put without further options may share a commit. */
export function putInBurst(
  context: BlockContext,
  kind: CallKind,
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  options: PutOptions | undefined,
): Promise<Written> {
  if (!sharesCommits(context, kind) || !hasOnlyCallOptions(options))
    return context.store.put(key, value, options)
  const operations = [{ kind: 'put', key, value } as const]
  return commitInBurst(context, kind, { comparisons: [], operations }, options!).then((result) => {
    assert(result.committed, 'a commit without comparisons is applied')
    return { version: result.version }
  })
}

const hasOnlyCallOptions = ({ signal: _, timeoutMs, ...others }: PutOptions = {}): boolean =>
  timeoutMs !== undefined && Object.keys(others).length === 0
