import { getMany } from '../../../ports/key-value/get-many.ts'
import { stampOf } from '../../core/elapsed-time.ts'
import { perSecondLimit } from '../../limiter/sliding-window.ts'
import { type QueueRef, rowKey } from '../job-rows.ts'
import { controlKey, limitsOf, storedControl } from '../keys/control-rows.ts'
import { hashOf } from '../keys/group-rows.ts'
import { decodeLimits } from '../keys/key-limits.ts'
import { closedMsMax, putGate, takeStarts } from '../rate-gate.ts'

/**
 * Reserves the next start that the rate limits of a queue and a key allow, and returns the time until then. It is for a job
 * that has waited since its claim. If it only waited for open gates, the claims of a backlog could always come first.
 */
export async function reserveLateStart(
  ref: QueueRef,
  perSecond: number | undefined,
  key: string | undefined,
): Promise<number> {
  const { store, runtime } = ref.context
  const ofKey = key === undefined ? [] : [{ name: hashOf(key), rate: await readRate(ref, hashOf(key)) }]
  const gates = [{ name: 'all', rate: perSecond }, ...ofKey].flatMap(({ name, rate }) =>
    rate === undefined ? [] : { key: rowKey(ref.queue, 'gate', name), limit: perSecondLimit(rate) },
  )
  if (gates.length === 0) return 0
  for (;;) {
    const rows = await getMany(
      store,
      gates.map(({ key }) => key),
    )
    const waitMs = Math.max(0, ...rows.map(({ value }) => (value ? closedMsMax(runtime, value) : 0)))
    const stamp = stampOf(runtime)
    const { committed } = await store.commit({
      comparisons: gates.map(({ key }, at) => ({ key, version: rows[at]!.version })),
      operations: gates.map(({ key, limit }) =>
        putGate(key, { ...stamp, closedMs: waitMs + takeStarts(limit, 0, 1).closedMs }),
      ),
    })
    if (committed) return waitMs
  }
}

/** The key's own rate, or else that of `perKey`. */
async function readRate({ context, queue }: QueueRef, hash: string): Promise<number | undefined> {
  const key = controlKey(queue, hash)
  const [limits, control] = await getMany(context.store, [rowKey(queue, 'limits'), key])
  return limitsOf(storedControl(key, control!), decodeLimits(queue, limits!)).perSecond
}
