import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { RESTORED_WARNING, restoredKey } from '../../ports/key-value/restore-markers.ts'
import type { BlockContext } from './block-context.ts'
import { errorText } from './error-text.ts'
import { monitorOf } from './monitor.ts'
import type { WorkerHealth } from './worker-health.ts'

/** The result of `dure.health()`. It is plain JSON. */
export interface Health {
  /** True if the store responded and no worker is `retrying` or `failed`. */
  readonly isHealthy: boolean
  readonly connection: ConnectionHealth
  /** The background workers of this client that have not been closed. */
  readonly workers: readonly WorkerHealth[]
  /** Present while the store waits for an operator, after it has found that it was restored, copied or renamed. */
  readonly warning?: string
}

export interface ConnectionHealth {
  readonly state: 'up' | 'down' | 'closed'
  /** How long the health check's read of the store took. */
  readonly latencyMs: number
  readonly error?: string
}

export const PROBE_TIMEOUT_MS = 2_000

/** Probes the store with one strong read, and collects the state of the workers. */
export async function checkHealth(context: BlockContext, options: CallOptions = {}): Promise<Health> {
  const { clock } = context.runtime
  const { signal, timeoutMs = PROBE_TIMEOUT_MS } = options
  const startMs = clock.monotonicMs()
  let isRestored = false
  // The probe reports an unreachable store, and each worker its own errors.
  const refreshed = Promise.allSettled(
    [...monitorOf(context).workers].map((worker) => worker.refresh?.({ signal, timeoutMs })),
  )
  // Every user may read this key, so the check needs no role.
  const probed = await context.store.get(restoredKey, { signal, timeoutMs }).then(
    ({ exists }) => {
      isRestored = exists
      return { state: 'up' as const }
    },
    (error: unknown) => {
      const isClosed = error instanceof DureError && error.code === 'closed'
      return { state: isClosed ? ('closed' as const) : ('down' as const), error: errorText(error) }
    },
  )
  const connection = { ...probed, latencyMs: Math.round(clock.monotonicMs() - startMs) }
  await refreshed
  const workers = [...monitorOf(context).workers].map(({ health }) => health)
  const areWorking = workers.every(({ state }) => state === 'running' || state === 'degraded')
  const health = { isHealthy: connection.state === 'up' && areWorking, connection, workers }
  return isRestored ? { ...health, warning: RESTORED_WARNING } : health
}
