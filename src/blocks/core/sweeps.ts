import { detached } from '../../foundation/detached.ts'
import { BackgroundTask } from './background-task.ts'
import { type BlockContext, housekeepingTimers, pause } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { closable } from './graceful-close.ts'

const FIRST_SWEEP_MS = 1_000
export const SWEEP_INTERVAL_MS = 60 * 60_000

/** Cleanup that is recorded in the store, so that any process can finish it. */
export interface Sweep {
  readonly where: string
  /** Completes the log message "could not …". */
  readonly action: string
  /** Returns the wall time at which more work is due, or infinity. */
  run(signal: AbortSignal): Promise<number>
}

/** Sweeps at intervals until the client is closed, which aborts the returned signal. */
export function startSweeps(context: BlockContext, sweep: Sweep): AbortSignal {
  const closed = new AbortController()
  closable(context, sweep.where, { stop: async () => closed.abort(), release: () => {} })
  void detached(() => sweepUntil(context, sweep, closed.signal))
  return closed.signal
}

async function sweepUntil(context: BlockContext, sweep: Sweep, signal: AbortSignal): Promise<void> {
  const { runtime } = context
  const task = new BackgroundTask(context, { where: sweep.where, action: sweep.action })
  await pause(housekeepingTimers(runtime, 0), FIRST_SWEEP_MS, signal)
  while (!signal.aborted) {
    let dueInMs = 0
    try {
      dueInMs = (await sweep.run(signal)) - runtime.clock.wallMs()
      task.succeeded()
    } catch (error) {
      // On a cluster the leader sweeps too, so a user without access to all rows can leave it.
      if (signal.aborted || hasCode(error, 'forbidden') || hasCode(error, 'closed')) return
      task.failed(error)
    }
    await pause(housekeepingTimers(runtime, dueInMs), SWEEP_INTERVAL_MS, signal)
  }
}
