import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { Change } from '../../../ports/key-value/watch.ts'
import { type BlockContext, pollTimers } from '../block-context.ts'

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
    quietMs = waitMs,
    dueInMs = waitMs,
    signal,
    leaseSignal,
    isRelevant = () => true,
  }: {
    readonly from: Cursor
    readonly waitMs: number
    /**
     * The timeout to use instead of `waitMs` as long as the range has no changes at all. Once an irrelevant change
     * arrives (see `isRelevant`), the remaining wait is capped at `waitMs`.
     */
    readonly quietMs?: number
    /**
     * The time until the caller's next time-based event, such as a delayed job becoming due. Set it if `waitMs` is only
     * a polling interval, so that a simulation can skip the idle polls before that event. See `pollTimers`.
     */
    readonly dueInMs?: number
    readonly signal: AbortSignal
    /** A second signal, such as that of a lease. It ends the wait when it fires, just as `signal` does. */
    readonly leaseSignal?: AbortSignal | undefined
    /** Changes for which this returns false are ignored. */
    readonly isRelevant?: (change: Change) => boolean
  },
): Promise<Uint8Array | undefined> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const signals = [signal, leaseSignal]
  for (const each of signals) {
    each?.addEventListener('abort', end, { once: true })
    if (each?.aborted) end()
  }
  let timer = pollTimers(runtime, dueInMs).timer(quietMs, end)
  let isQuiet = quietMs !== waitMs
  try {
    for await (const change of store.watch(range, { from, signal: ended.signal })) {
      if (isRelevant(change)) return change.key
      if (!isQuiet) continue
      isQuiet = false
      timer.cancel()
      timer = runtime.timer(waitMs, end)
    }
  } catch (error) {
    if (!ended.signal.aborted) throw error
  } finally {
    timer.cancel()
    for (const each of signals) each?.removeEventListener('abort', end)
  }
  return undefined
}
