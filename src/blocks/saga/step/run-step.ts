import type { PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { Step, StepOptions } from '../steps.ts'
import type { StepRecord } from '../storage/saga-rows.ts'
import { checkStep, compensationOf } from './check-steps.ts'
import { attemptStep } from './step-attempt.ts'

/** Implements `steps.step`: returns the recorded result, or attempts the handler until the step has ended. */
export function runStep<Result>(
  scheduler: StepScheduler,
  name: string,
  run: (step: Step) => Result | Promise<Result>,
  provided: StepOptions<Result> = {},
): Promise<Result> {
  const options = { ...provided }
  return scheduler.track(name, async (call) => {
    if (scheduler.journal.steps.get(name)?.end === undefined)
      checkStep(scheduler.context, name, run, provided)
    const existing = scheduler.register(call, compensationOf(options))
    if (existing?.end !== undefined) return scheduler.result(call, existing, options.schema)
    let record = await scheduler.begin(call, existing, options.undo && { undo: 'asked' })
    while (record.end === undefined) {
      if (record.untilMs !== undefined) await scheduler.until(call, record, 'retry')
      await scheduler.mayBegin(call)
      record = await scheduler.inFlight.track(() => attemptAndStore(scheduler, call, record, run, options))
    }
    return scheduler.decode(call, await scheduler.recorded(call, record, 'ended'), options.schema)
  })
}

async function attemptAndStore(
  scheduler: StepScheduler,
  call: PendingCall,
  before: StepRecord,
  run: (step: Step) => unknown,
  options: StepOptions,
): Promise<StepRecord> {
  const { name } = call
  const { lagMs } = scheduler.lagOf(call)
  const enter = <Result>({ signal }: Step, inside: () => Result | Promise<Result>) =>
    scheduler.calls.runHandler({ step: name, isCompensation: false, signal }, inside)
  const attempt = {
    name,
    record: { ...before, lagMs },
    run,
    enter,
    options,
    signal: scheduler.inFlight.signal,
  }
  call.isRunning = true
  try {
    const attempted = await scheduler.timeline.whileRunning(lagMs ?? 0, () =>
      attemptStep(scheduler.context, scheduler.journal, attempt),
    )
    if (attempted === undefined) return before
    const next = scheduler.completions.ranked(call, attempted)
    await scheduler.timeline.whileWriting(() => scheduler.journal.write(name, next))
    if (scheduler.isStepwise) scheduler.inFlight.stop()
    return next
  } finally {
    call.isRunning = false
    scheduler.calls.locks.releaseAbandoned()
  }
}
