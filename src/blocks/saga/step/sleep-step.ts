import { type Branch, isRacing, lostBranch, type PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { StepRecord } from '../storage/saga-rows.ts'

/** Implements both kinds of sleep. `plan` validates the arguments, so it is called only for a sleep that has not begun. */
export async function sleepStep(
  scheduler: StepScheduler,
  call: PendingCall,
  plan: () => Pick<StepRecord, 'lagMs' | 'untilMs'>,
): Promise<void> {
  const { name, frame } = call
  const fields = scheduler.journal.steps.has(name) ? {} : { ...plan(), kind: 'sleep' as const }
  const existing = scheduler.register(call)
  if (existing?.end !== undefined) return void (await scheduler.result(call, existing))
  if (existing !== undefined && hasSlept(scheduler, existing, frame.branch))
    return scheduler.completions.expect(call, existing)
  const record = await scheduler.begin(call, existing, fields)
  if (isRacing(frame.branch) || record.untilMs! > scheduler.nowMs())
    await scheduler.until(call, record, 'timer')
  const ended: StepRecord = scheduler.completions.ranked(call, {
    ...record,
    end: {},
    endedAt: record.untilMs!,
  })
  // The end is stored only if a replay needs it: to know that the sleep ended out of order, or that a branch got past
  // the sleep before it lost its race.
  if (frame.branch !== undefined || ended.rank !== undefined)
    await scheduler.write(() => scheduler.journal.write(name, ended))
}

/** Whether a sleep that has started, and whose end is not recorded, counts as ended. */
function hasSlept(
  scheduler: StepScheduler,
  { untilMs = 0, kind }: StepRecord,
  branch: Branch | undefined,
): boolean {
  const lost = lostBranch(branch)
  // A sleep without `kind` was stored by a release that recorded no ends of sleeps.
  if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
  // A later step has started and needs compensation, so the sleep must have ended.
  if (scheduler.isReplayOnly) return true
  return !isRacing(branch) && untilMs <= scheduler.nowMs()
}
