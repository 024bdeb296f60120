import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { encodeProgress } from '../../queue/worker/job-progress.ts'
import { frames } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'

/** Implements `steps.report`. It throws synchronously, because a report is often not awaited. */
export function report(scheduler: StepScheduler, progress: unknown): Promise<void> {
  const { handler } = frames.getStore() ?? {}
  if (handler !== undefined)
    refuseArgument(
      `steps.report was called inside the step ${handler.step}`,
      'call it before or after the step, because a replay does not run the handler',
    )
  const value = encodeProgress(progress)
  if (scheduler.isLive) scheduler.reports.add(value)
  return Promise.resolve()
}
