import { DureError } from '../../foundation/errors.ts'
import { outboxPauseKey } from '../../ports/key-value/restore-markers.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'

const POLL_MS = 1_000
const PAUSED =
  'the relay is paused because this store was restored from a backup, and events wait in the store: run dure outbox resume if it replaces the original'

/**
 * The stores whose outbox relay was found not to be paused. They are not checked again, because only a restore from
 * backup pauses the relay.
 */
const resumed = new WeakSet<BlockContext['store']>()

/**
 * Waits while the outbox relay is paused, which it is after a restore from backup until an operator resumes it. The
 * task is reported as `degraded` meanwhile.
 */
export async function untilResumed(
  context: BlockContext,
  task: BackgroundTask,
  signal: AbortSignal,
): Promise<void> {
  const { store, runtime } = context
  if (resumed.has(store)) return
  while ((await store.get(outboxPauseKey, { signal })).exists) {
    logOf(context).warnOnce({ event: 'relay-paused', where: 'outbox' }, `outbox: ${PAUSED}`)
    task.succeeded()
    task.degrade(new DureError('unavailable', PAUSED))
    await pause(runtime, POLL_MS, signal)
  }
  task.restore()
  resumed.add(store)
}
