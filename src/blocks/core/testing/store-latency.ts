import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type { Processes } from './in-virtual-time.ts'

type Request = (options: CallOptions | undefined, effect: unknown) => Promise<unknown>

export interface Latency {
  /** The mean round trip. Each direction varies by up to its own length, so requests overtake each other. */
  roundTripMs: number
  reads: number
  writes: number
}

/** Delays a client's reads and writes from now on, applies their `timeoutMs`, and counts them. */
export function addLatency(
  store: ReferenceStore,
  { runtime, sleep }: Pick<Processes, 'runtime' | 'sleep'>,
  roundTripMs = 5,
): Latency {
  const latency: Latency = { roundTripMs, reads: 0, writes: 0 }
  const requests = store as unknown as Record<'read' | 'write', Request>
  for (const kind of ['read', 'write'] as const) {
    const request = requests[kind].bind(store)
    requests[kind] = async (options, effect) => {
      latency[`${kind}s`]++
      const thereMs = runtime.random.next() * latency.roundTripMs
      const backMs = runtime.random.next() * latency.roundTripMs
      const { timeoutMs = 5_000 } = options ?? {}
      if (thereMs + backMs > timeoutMs) {
        await sleep(timeoutMs)
        const outcome = kind === 'read' ? 'failed' : 'unknown'
        throw new DureError('timeout', 'there was no response', { outcome, retryable: true })
      }
      await sleep(thereMs)
      return request(options, effect).finally(() => sleep(backMs))
    }
  }
  return latency
}
