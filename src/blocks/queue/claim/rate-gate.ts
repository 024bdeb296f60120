import { text, utf8 } from '../../../foundation/bytes.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { rowKey } from '../job-rows.ts'

/** Permission to start `count` jobs now. */
export interface Reservation {
  readonly count: number
  /**
   * Gives the unused part of the reservation back to the rate limit. `used` is the number of jobs that were started.
   */
  settle(used: number): Promise<void>
}

/**
 * Reserves up to `wanted` job starts from the queue's rate limit, which all workers share. If the limit is exhausted,
 * it waits until it allows more, and returns undefined. It grants up to 100 ms worth of jobs at once, so that a high
 * rate does not need a commit per job.
 */
export async function reserveStarts(
  { store, runtime }: BlockContext,
  { queue, perSecond }: { readonly queue: string; readonly perSecond: number },
  wanted: number,
  signal: AbortSignal,
): Promise<Reservation | undefined> {
  const key = rowKey(queue, 'gate')
  const { value, version } = await store.get(key)
  const nowMs = runtime.clock.wallMs()
  const waitMs = value === undefined ? 0 : Number(text(value)) - nowMs
  if (waitMs > 0) return void (await pause(runtime, waitMs, signal))
  const advance = (from: typeof version, count: number) =>
    store.commit({
      comparisons: [{ key, version: from }],
      operations: [{ kind: 'put', key, value: utf8(String(nowMs + (count * 1_000) / perSecond)) }],
    })
  const count = Math.min(wanted, Math.ceil(perSecond / 10))
  const reserved = await advance(version, count)
  if (!reserved.committed) return undefined
  return { count, settle: async (used) => void (used < count && (await advance(reserved.version, used))) }
}
