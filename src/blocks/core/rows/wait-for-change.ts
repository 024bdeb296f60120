import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { Change } from '../../../ports/key-value/watch.ts'
import type { BlockContext } from '../block-context.ts'

/**
 * Resolves to the key of the first change in the range after the cursor, or to undefined after `waitMs` or when the
 * signal fires.
 */
export async function waitForChange(
  { store, runtime }: BlockContext,
  range: KeyRange,
  {
    from,
    waitMs,
    signal,
    isRelevant = () => true,
  }: {
    readonly from: Cursor
    readonly waitMs: number
    readonly signal: AbortSignal
    /** Changes for which this returns false are ignored. */
    readonly isRelevant?: (change: Change) => boolean
  },
): Promise<Uint8Array | undefined> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  signal.addEventListener('abort', end, { once: true })
  if (signal.aborted) end()
  const timer = runtime.timer(waitMs, end)
  try {
    for await (const change of store.watch(range, { from, signal: ended.signal }))
      if (isRelevant(change)) return change.key
  } catch (error) {
    if (!ended.signal.aborted) throw error
  } finally {
    timer.cancel()
    signal.removeEventListener('abort', end)
  }
  return undefined
}
