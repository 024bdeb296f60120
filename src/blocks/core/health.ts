import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { RESTORED_WARNING, restoredKey } from '../../ports/key-value/restore-markers.ts'
import { reportsSpace, type SpaceReport, type StoreSpace } from '../../ports/key-value/store-space.ts'
import type { BlockContext } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { errorText } from './error-text.ts'
import { monitorOf } from './monitor.ts'
import type { WorkerHealth } from './worker-health.ts'

/** The result of `dure.health()`. It is plain JSON. */
export interface Health {
  /** True if the store responded and is not full, and no worker is `retrying` or `failed`. */
  readonly isHealthy: boolean
  readonly connection: ConnectionHealth
  /** The background workers of this client that have not been closed. */
  readonly workers: readonly WorkerHealth[]
  /** How much of its storage quota the store has used. Only etcd reports this. */
  readonly space?: StoreSpace
  /** Present while the store needs an operator: it or PostgreSQL's notification queue is filling up, or it was restored, copied or renamed. */
  readonly warning?: string
}

export interface ConnectionHealth {
  readonly state: 'up' | 'down' | 'closed'
  /** How long the health check's read of the store took. */
  readonly latencyMs: number
  readonly error?: string
}

export const PROBE_TIMEOUT_MS = 2_000
/** If a timer of this delay takes twice as long, the event loop was blocked before the store had had that time to respond. */
const LAG_CHECK_MS = 500

/** `Health`, and what only the metrics show. */
export interface HealthReport extends Pick<SpaceReport, 'notificationQueueUsage'> {
  readonly health: Health
}

export const checkHealth = async (context: BlockContext, options?: CallOptions): Promise<Health> =>
  (await reportHealth(context, options)).health

/** Probes the store with one strong read, and collects its space and the state of the workers. */
export async function reportHealth(context: BlockContext, options: CallOptions = {}): Promise<HealthReport> {
  const { clock } = context.runtime
  const { signal, timeoutMs = PROBE_TIMEOUT_MS } = options
  const startMs = clock.monotonicMs()
  let isRestored = false
  // The probe reports an unreachable store, and each worker its own errors.
  const refreshed = Promise.allSettled(
    [...monitorOf(context).workers].map((worker) => worker.refresh?.({ signal, timeoutMs })),
  )
  const readingSpace = readSpace(context, { signal, timeoutMs })
  const probed = await probe(context, signal, timeoutMs).then(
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
  const isUp = connection.state === 'up'
  const { space, warning: spaceWarning, ...figures } = (isUp && (await readingSpace)) || {}
  const warning = [isRestored && RESTORED_WARNING, spaceWarning].filter(Boolean).join('; ')
  const isHealthy = isUp && !space?.isFull && areWorking
  const health = { isHealthy, connection, workers, ...(space && { space }), ...(warning && { warning }) }
  return { health, ...figures }
}

/** Repeats a read that timed out because this process was blocked, so that the store is not blamed for that. */
async function probe(
  { store, runtime }: BlockContext,
  signal: AbortSignal | undefined,
  timeoutMs: number,
): Promise<{ readonly exists: boolean }> {
  // Every user may read this key, so the check needs no role.
  const read = () => store.get(restoredKey, { signal, timeoutMs })
  const startMs = runtime.clock.monotonicMs()
  let firedAtMs: number | undefined
  const timer = runtime.timer(LAG_CHECK_MS, () => {
    firedAtMs = runtime.clock.monotonicMs()
  })
  try {
    return await read()
  } catch (error) {
    const wasBlocked = (firedAtMs ?? runtime.clock.monotonicMs()) - startMs > 2 * LAG_CHECK_MS
    if (!(wasBlocked && hasCode(error, 'timeout'))) throw error
    return await read()
  } finally {
    timer.cancel()
  }
}

/** Never rejects. A store that serves reads but not its space, as behind some proxies, gets only a warning. */
function readSpace({ store }: BlockContext, options: CallOptions): Promise<SpaceReport> | undefined {
  if (!reportsSpace(store)) return undefined
  return store
    .reportSpace(options)
    .catch((error: unknown) => ({ warning: `cannot check whether the store is full: ${errorText(error)}` }))
}
