import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type { BlockRuntime } from '../block-context.ts'

export interface Capacity {
  readonly requestsPerSecond: number
  readonly roundTripMs: number
  /** No response arrives for this long at first, as if the event loop were blocked. */
  readonly pauseMs?: number
  /** Requests for these keys get no response, as if their partition were down. */
  readonly isDown?: (key: Uint8Array) => boolean
}

export interface Traffic {
  requests: number
  inFlightMax: number
}

/**
 * Makes a store serve its requests one after another. Like a server, it still works on those whose callers have timed out.
 */
export function limitCapacity(
  store: ReferenceStore,
  runtime: BlockRuntime,
  { requestsPerSecond, roundTripMs, pauseMs = 0, isDown }: Capacity,
): Traffic {
  const traffic: Traffic = { requests: 0, inFlightMax: 0 }
  let inFlight = 0
  let freeAtMs = runtime.clock.monotonicMs() + pauseMs
  for (const method of ['get', 'getMany', 'put', 'commit'] as const) {
    const serve = store[method].bind(store) as (...args: unknown[]) => Promise<unknown>
    const limited = (...args: unknown[]): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const { timeoutMs = 5_000 } = (args[method === 'put' ? 2 : 1] ?? {}) as CallOptions
        traffic.requests++
        traffic.inFlightMax = Math.max(traffic.inFlightMax, ++inFlight)
        const outcome = method.startsWith('get') ? 'failed' : 'unknown'
        const timeout = runtime.timer(timeoutMs, () =>
          reject(new DureError('timeout', 'no response', { outcome, retryable: true })),
        )
        if (args[0] instanceof Uint8Array && isDown?.(args[0])) return
        const nowMs = runtime.clock.monotonicMs()
        freeAtMs = Math.max(freeAtMs, nowMs) + 1_000 / requestsPerSecond
        runtime.timer(Math.ceil(freeAtMs - nowMs + roundTripMs), () => {
          inFlight--
          timeout.cancel()
          serve(...args).then(resolve, reject)
        })
      })
    Object.assign(store, { [method]: limited })
  }
  return traffic
}
