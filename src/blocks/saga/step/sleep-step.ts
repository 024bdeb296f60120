import { type Branch, isRacing, lostBranch, type PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { StepRecord } from '../storage/saga-rows.ts'

/**
 * Implements `steps.sleep` and `steps.sleepUntil`. `plan` validates the arguments, and is called only if the journal
 * has no record of this sleep yet.
 */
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
  // Store the end of a sleep only if a replay cannot infer it from the time. That is so if it ended out of order with
  // parallel steps (`rank` is set), or if it is in a race branch, which may lose either before or after the sleep ends.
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
  // Race branches store the ends of their sleeps, so in a losing branch an unrecorded sleep never ended. Older Dure
  // versions, whose records have no `kind`, did not store them. For those, check whether the sleep was due when the
  // race was decided.
  if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
  // A replay that only registers compensations is looking for a later step that has already begun, so this sleep must
  // have ended.
  if (scheduler.isReplayOnly) return true
  return !isRacing(branch) && untilMs <= scheduler.nowMs()
}
