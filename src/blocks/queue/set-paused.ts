import { utf8 } from '../../foundation/bytes.ts'
import { offerRevocationsOf } from '../../ports/key-value/job-offers.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { combineInCallOrder } from '../core/call-order.ts'
import { type QueueRef, queuePrefix, rowKey } from './job-rows.ts'
import { giveBackLocalJobs } from './local-workers.ts'

/** Pauses or resumes a queue. Of the concurrent calls of one process, the last one wins. */
export function setPaused(
  { context, queue }: QueueRef,
  isPaused: boolean,
  given?: CallOptions,
): Promise<void> {
  const { store } = context
  const key = rowKey(queue, 'halt')
  const { signal, timeoutMs, ...rest } = given ?? {}
  // Further options, such as `tx`, are for the store to check and to apply, so such a call is sent alone.
  const kind = Object.keys(rest).length === 0 ? 'pause' : undefined
  const call = { subject: `the pause of the queue ${queue}`, kind, request: isPaused, options: { ...given } }
  return combineInCallOrder<boolean, void>(context, call, async ([...calls], left) => {
    const options = { ...rest, ...left }
    const isPausing = calls.at(-1)!.request
    await (isPausing ? store.put(key, utf8('{}'), options) : store.delete(key, options))
    if (isPausing) giveBackLocalJobs({ context, queue })
    // With `tx`, this would wait for the caller's own transaction.
    if (isPausing && kind !== undefined)
      await offerRevocationsOf(store).revokeOffer?.(queuePrefix(queue), left)
    for (const each of calls) each.resolve()
  })
}
