import { type Branch, isRacing, lostBranch, type PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { NEVER, type StepRecord, withoutWait } from '../storage/saga-rows.ts'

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
  const stored = scheduler.journal.steps.get(name)
  // Earlier code may have waited for a message under this name.
  const isStale = stored?.untilMs === NEVER && (stored.kind ?? stored.end ?? stored.undo) === undefined
  const fields = stored !== undefined && !isStale ? {} : { ...plan(), kind: 'sleep' as const }
  const existing = scheduler.register(call)
  if (existing?.end !== undefined) return void (await scheduler.result(call, existing))
  if (existing !== undefined && hasSlept(scheduler, existing, frame.branch))
    return scheduler.completions.expect(call, existing)
  const record = await scheduler.begin(call, isStale ? withoutWait(stored) : existing, fields)
  if (isRacing(frame.branch) || record.untilMs! > scheduler.nowMs())
    await scheduler.until(call, record, 'timer')
  const ended: StepRecord = scheduler.completions.ranked(call, {
    ...record,
    end: {},
    endedAt: record.untilMs!,
  })
  // A replay can normally tell from the clock that a sleep has ended, so the end is stored in only two cases. In a race
  // branch, the replay must know whether the sleep ended before the branch lost. With `rank` set, the sleep's order
  // among parallel steps differs from what its due time implies.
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
  // A sleep in a race branch always records its end, so no record means that the branch lost first. Older Dure releases
  // (whose records have no `kind`) did not record the end; such a sleep has ended if it was due before the race was
  // decided.
  if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
  // New code may have put this sleep before steps that need compensation.
  const maySkip = scheduler.isReplayOnly && (scheduler.skipsAdded || kind === undefined)
  if (maySkip && !scheduler.hasAllCompensations) return true
  return (
    !isRacing(branch) &&
    untilMs <= (scheduler.stoppedAtMs ?? Math.max(scheduler.nowMs(), scheduler.reachedAtMs))
  )
}
