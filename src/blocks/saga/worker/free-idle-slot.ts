import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import type { Execution } from '../execution/execution.ts'
import type { Journal } from '../storage/journal.ts'

/** How long a saga function may wait outside any step before its worker's concurrency slot is given to another saga. */
const IDLE_MS = 5_000
/**
 * How long a replay that only registers compensations may wait outside any step before its concurrency slot is freed.
 * It is short because, if the code no longer registers one of the compensations, that replay hangs until its timeout.
 */
const REPLAY_IDLE_MS = 100

/**
 * Frees the concurrency slot of a function that hangs outside its steps, where no timeout applies, so that it does not
 * block other sagas. Returns a function that stops watching.
 */
export function freeSlotIfIdle(
  context: BlockContext,
  execution: Execution,
  { claimed, run }: Journal,
  freeSlot: () => void,
): () => void {
  const { runtime } = context
  const idleMs = run.phase === 'undoing' ? REPLAY_IDLE_MS : IDLE_MS
  const check = (): void => {
    if (claimed.signal.aborted) return execution.stop()
    if (execution.idleMs < idleMs) {
      timer = runtime.timer(idleMs - execution.idleMs, check)
      return
    }
    freeSlot()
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
