import { jobHandleOf } from '../../queue/inspect.ts'
import { findChild } from '../attempt/find-child.ts'
import { type Branch, type PendingCall, withOuter } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { cancelSaga } from '../storage/cancel-run.ts'
import { cancelJobsByPrefix, jobIdPrefix } from '../storage/fan-out.ts'
import type { JobsRecord, StepRecord } from '../storage/saga-rows.ts'
import { mayHaveOpenWork, withAbandoned } from '../storage/step-transitions.ts'
import { stopSaga } from '../storage/stop-run.ts'

/** Whether the step has a child or jobs that nothing has ended. */
const hasOpenWork = (record: Partial<StepRecord> = {}): boolean =>
  mayHaveOpenWork(record) && !record.isAbandoned

/** Whether the call is in a branch whose defeat is final. */
export const isAbandoned = ({ frame }: PendingCall): boolean =>
  withOuter(frame.branch).some((branch) => branch.isAbandoned)

/**
 * Abandons the children and jobs of losing branches. Those that a branch starts or replays later see that themselves.
 * Returns undefined if there are none, so that the race need not await anything.
 */
export function abandonBranches(
  scheduler: StepScheduler,
  branches: readonly Branch[],
): Promise<unknown> | undefined {
  const { journal, calls } = scheduler
  for (const branch of branches) branch.isAbandoned = true
  const open = new Set(
    branches.flatMap(({ steps }) => steps.filter((step) => hasOpenWork(journal.steps.get(step)))),
  )
  if (open.size === 0 || !scheduler.isLive) return undefined
  const pending = calls.pending.filter(({ name }) => open.has(name))
  return (
    pending[0] &&
    scheduler.write(pending[0], async () => {
      for (const call of pending) await abandon(scheduler, call)
    })
  )
}

/** A step has one writer at a time, and its branch can lose during a write. */
export function inWriteOrder(call: PendingCall, write: () => Promise<void>): Promise<void> {
  call.writing = call.writing?.then(write) ?? write()
  return call.writing
}

/** Applies `ifAbandoned` to the child or the jobs of a call that will not return. It does nothing for other calls, and may be repeated. */
export const abandon = (scheduler: StepScheduler, call: PendingCall): Promise<void> =>
  inWriteOrder(call, async () => {
    const { journal, calls } = scheduler
    const { name: step } = call
    const record = journal.steps.get(step)
    if (!hasOpenWork(record) || !scheduler.isLive) return
    const { child, jobs, ifAbandoned } = record!
    // The option in the code comes first, so that a deploy can change the policy of work that is running.
    const policy = call.ifAbandoned ?? ifAbandoned
    if ((policy !== 'stop' && policy !== 'cancel') || jobs?.added === 0) return
    const apply = () => (jobs ? cancelJobs(scheduler, jobs) : endChild(scheduler, step, policy))
    const hasChanged = await journal.withRetries(apply)
    if (hasChanged === undefined) return
    if (hasChanged && call.ifAbandoned === undefined) {
      const what = jobs ? `unfinished jobs in ${jobs.queue}` : `child ${child!.saga}/${child!.id}`
      calls.warnOnce(
        'work-abandoned',
        step,
        `the run ${journal.claimed.id} no longer waits for the step ${step}, and has applied ifAbandoned: '${policy}' to its ${what}. Pass that option to confirm this, or 'continue' to let such work finish`,
      )
    }
    await journal.write(step, withAbandoned(journal.steps.get(step)!))
  })

/** Returns the recorded result of a call. If an operator has skipped the step, its child or its jobs are abandoned first. */
export function recordedResult<Result>(
  scheduler: StepScheduler,
  call: PendingCall,
  record: StepRecord,
): Promise<Result> {
  // The step takes its place among the recorded events before anything is awaited.
  const result = scheduler.result<Result>(call, record)
  if (!hasOpenWork(record) || !scheduler.isLive) return result
  return scheduler.write(call, () => abandon(scheduler, call)).then(() => result)
}

/** Returns undefined if the child has not been started. */
async function endChild(
  { context, journal }: StepScheduler,
  step: string,
  policy: 'cancel' | 'stop',
): Promise<boolean | undefined> {
  const { saga } = journal.steps.get(step)!.child!
  const { id, exists } = await findChild(context.store, journal, { saga, step })
  const end = policy === 'stop' ? stopSaga : cancelSaga
  return exists ? end(context, saga, id, 'its parent saga no longer waits for it', {}) : undefined
}

function cancelJobs({ context, journal }: StepScheduler, { queue, token }: JobsRecord): Promise<boolean> {
  const call = { signal: journal.claimed.signal }
  const cancel = (id: string) =>
    jobHandleOf(context, queue, id).cancel('its saga no longer waits for it', call)
  return cancelJobsByPrefix(context.store, { queue, prefix: `${jobIdPrefix(token)}-` }, cancel, call)
}
