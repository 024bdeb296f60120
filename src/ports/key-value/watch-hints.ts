import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { text } from '../../foundation/bytes.ts'
import type { HintedRow } from './hinted-row.ts'
import type { HintListener, HintSubscription } from './job-hints.ts'
import type { KeyRange, KeyValueStore } from './key-value-store.ts'

/** The delay of a worker that has lost several jobs in a row to other workers. */
export const LOST_RACE_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, factor: 4, jitter: 'full' }
const KEYS_MAX = 16

interface Timing {
  timer(delayMs: number, fire: () => void): { cancel(): void }
  readonly random: { next(): number }
}

/**
 * Implements `JobHints.subscribeToHints` with a watch, for a store that pushes changes and cannot choose a subscriber. The
 * subscriber that claimed last gets its hints at once. The others get theirs after a backoff, and none for a row that was
 * claimed meanwhile, so they send no request.
 */
export async function hintsFromWatch(
  store: KeyValueStore,
  runtime: Timing,
  range: KeyRange,
  listener: HintListener,
): Promise<HintSubscription> {
  const watch = store.watch(range, { from: await store.cursor() })
  const waiting = new Map<string, HintedRow>()
  let hasMore = false
  let lostRaces = 0
  let backoff: ReturnType<Timing['timer']> | undefined
  let isEnded = false

  const deliver = (): void => {
    const hint = { kind: hasMore ? 'scan' : 'claim', rows: [...waiting.values()] } as const
    backoff = undefined
    hasMore = false
    waiting.clear()
    lostRaces++
    if (hint.kind === 'scan' || hint.rows.length > 0) listener.onHint(hint)
  }
  const onPut = (row: HintedRow): void => {
    if (waiting.size < KEYS_MAX) waiting.set(text(row.key), row)
    else hasMore = true
    if (backoff !== undefined) return
    if (lostRaces <= 1) deliver()
    else backoff = runtime.timer(backoffMs(LOST_RACE_BACKOFF, lostRaces, runtime.random.next()), deliver)
  }
  const follow = async (): Promise<void> => {
    for await (const { kind, key, version } of watch) {
      if (isEnded) return
      if (kind === 'put') onPut({ key, version })
      else waiting.delete(text(key))
    }
  }
  const stop = (): void => {
    isEnded = true
    backoff?.cancel()
  }
  const onEnd = (error?: unknown): void => {
    if (isEnded) return
    stop()
    listener.onEnd(error)
  }
  follow().then(onEnd, onEnd)
  return {
    noticeClaim: () => void (lostRaces = 0),
    // All subscribers have seen the unclaimed rows, so there is nothing to pass on.
    end() {
      stop()
      void watch.close()
    },
  }
}
