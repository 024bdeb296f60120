import { findChild, hasChildEnded } from '../attempt/find-child.ts'
import type { PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { withChildAbandoned } from '../storage/step-transitions.ts'
import { stopSaga } from '../storage/stop-run.ts'
import { cancelSaga } from '../storage/update-saga.ts'

/** Applies `ifAbandoned` to the child of a call that will not return. It does nothing for other calls, and may be repeated. */
export function abandonChild(scheduler: StepScheduler, call: PendingCall): Promise<void> {
  // One step has one writer at a time.
  call.abandoning = Promise.resolve(call.abandoning).then(() => abandon(scheduler, call))
  return call.abandoning
}

async function abandon(scheduler: StepScheduler, call: PendingCall): Promise<void> {
  const { journal, context, calls } = scheduler
  const { name: step, ifAbandoned } = call
  const { child, end, isAbandoned } = journal.steps.get(step) ?? {}
  if (child === undefined || end !== undefined || isAbandoned || !scheduler.isLive) return
  if (ifAbandoned === undefined && !hasChildEnded(journal, step))
    calls.warnOnce(
      'child-abandoned',
      step,
      `the child ${child.saga}/${child.id} of the step ${step} keeps running, although nothing waits for it any more: set the option ifAbandoned of steps.call to 'stop', 'cancel' or 'continue'`,
    )
  if (ifAbandoned !== 'stop' && ifAbandoned !== 'cancel') return
  const apply = async (): Promise<boolean> => {
    const { id, exists } = await findChild(context.store, journal, { saga: child.saga, step })
    const end = ifAbandoned === 'stop' ? stopSaga : cancelSaga
    if (exists) await end(context, child.saga, id, 'its parent saga no longer waits for it', {})
    return exists
  }
  if (await journal.withRetries(apply))
    await journal.write(step, withChildAbandoned(journal.steps.get(step)!))
}
