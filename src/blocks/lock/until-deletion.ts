import type { Cursor } from '../../ports/key-value/cursor.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { isNewer, type Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { decodeWaiter, type Waiter } from './waiter.ts'

interface DeletionOptions {
  readonly cursor: Cursor
  readonly signals: readonly (AbortSignal | undefined)[]
  readonly timeoutMs: number | undefined
  /** Calls the listener when the lock is handed directly to this waiter. Returns a function that unsubscribes. */
  readonly onGrant: (listener: () => void) => (() => void) | undefined
}

interface Deletion {
  readonly version: Version
  /** The put that the watch delivered before the deletion, if any. */
  readonly lastPut: StoredRow | undefined
}

/**
 * Returns whether this deletion removed `predecessor` (the entry ahead in the queue) while it held the lock. The
 * version check is needed because row keys are reused: the watch starts before the queue is read, so it can report the
 * deletion of an older row with the same key.
 */
export const hasHolderLeft = (predecessor: Waiter, { version, lastPut }: Deletion): boolean =>
  isNewer(version, predecessor.version) && (lastPut ? decodeWaiter(lastPut) : predecessor).state === 'holds'

/**
 * Waits for the first deletion of a row in the range, and returns it. Returns undefined after an abort, the timeout, or
 * a direct handover of the lock to this waiter.
 */
export async function untilDeletion(
  { store, runtime }: BlockContext,
  range: KeyRange,
  { cursor, signals, timeoutMs, onGrant }: DeletionOptions,
): Promise<Deletion | undefined> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const timer = timeoutMs === undefined ? undefined : runtime.timer(timeoutMs, end)
  const unsubscribe = onGrant(end)
  for (const signal of signals) {
    signal?.addEventListener('abort', end, { once: true })
    if (signal?.aborted) end()
  }
  let lastPut: StoredRow | undefined
  try {
    for await (const change of store.watch(range, { from: cursor, signal: ended.signal })) {
      if (change.kind === 'delete') return { version: change.version, lastPut }
      lastPut = change
    }
  } catch (error) {
    if (!ended.signal.aborted) throw error
  } finally {
    timer?.cancel()
    unsubscribe?.()
    for (const signal of signals) signal?.removeEventListener('abort', end)
  }
  return undefined
}
