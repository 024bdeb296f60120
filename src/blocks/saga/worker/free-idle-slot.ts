import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import type { Journal } from '../storage/journal.ts'
import type { Execution } from './execution.ts'

/** How long a saga function may wait outside any step before its worker's concurrency slot is given to another saga. */
const IDLE_MS = 5_000
/**
 * The idle time after which a compensating saga loses its concurrency slot. Such a saga is replayed only to register
 * its compensations. If changed code no longer registers one of them, the replay hangs until it times out, so the slot
 * is freed early.
 */
const REPLAY_IDLE_MS = 100

/**
 * Monitors a running saga function, and frees its concurrency slot if it hangs outside a step. No timeout applies
 * there, so the saga would otherwise block other sagas. Returns a function that stops the monitoring.
 */
export function freeSlotIfIdle(
  context: BlockContext,
  execution: Execution,
  { claimed, run }: Journal,
  isWaitingInMemory: () => boolean,
): () => void {
  const { runtime } = context
  const idleMs = run.phase === 'undoing' ? REPLAY_IDLE_MS : IDLE_MS
  const check = (): void => {
    if (claimed.signal.aborted) return execution.stop()
    const leftMs = isWaitingInMemory() ? idleMs : idleMs - execution.idleMs
    if (leftMs > 0) {
      timer = runtime.timer(leftMs, check)
      return
    }
    claimed.freeSlot()
    if (run.phase === 'undoing') return
    const where = `saga ${claimed.saga}/${claimed.id}`
    logOf(context).warnOnce(
      { event: 'saga-idle', where },
      `${where}: has waited for ${idleMs} ms in a lock or outside any step, and cannot be suspended there. It no longer counts towards concurrency`,
      `saga-idle ${claimed.saga}`,
    )
  }
  let timer = runtime.timer(idleMs, check)
  return () => timer.cancel()
}
