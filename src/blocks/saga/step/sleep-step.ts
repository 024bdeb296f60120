import { hasLost, isRacing, lostBranch, type PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { asEnded, withoutWait } from '../storage/step-transitions.ts'

/**
 * Implements `steps.sleep` and `steps.sleepUntil`. `plan` validates the arguments, and is called only if the journal
 * has no record of this sleep yet.
 */
export async function sleepStep(
  scheduler: StepScheduler,
  call: PendingCall,
  plan: () => Pick<StepRecord, 'lagMs' | 'untilMs'>,
): Promise<void> {
  const { name } = call
  const stored = scheduler.journal.steps.get(name)
  // Earlier code may have waited for a message under this name.
  const isStale = stored?.untilMs === NEVER && (stored.kind ?? stored.end ?? stored.undo) === undefined
  const fields = stored !== undefined && !isStale ? {} : { ...plan(), kind: 'sleep' as const }
  const existing = scheduler.register(call)
  if (existing?.end !== undefined) return void (await scheduler.result(call, existing))
  const timeline = scheduler.timelines.of(call)
  if (existing !== undefined && hasReturned(scheduler, call, existing)) return timeline.replay(call, existing)
  if (existing !== undefined && isOverInReplay(scheduler, call, existing))
    return timeline.replay(call, existing, { isRanked: false })
  const record = await scheduler.begin(call, isStale ? withoutWait(stored) : existing, fields)
  await scheduler.until(call, record, 'timer')
  // A run that has waited in memory needs its slot back first, or it would start deadlines while its steps cannot begin.
  await scheduler.mayBegin(call)
  const ended = timeline.ranked(call, asEnded(record, { end: {}, endedAt: record.untilMs! }))
  // If nothing else was pending and its due time gives its rank, a replay needs no record of the end. That saves a commit.
  // After a report it needs one: otherwise it would seem to be over here, and store that report in place of later ones.
  if (ended.isConcurrent || ended.rank !== undefined || scheduler.reports.hasAny)
    await scheduler.write(call, () => scheduler.journal.write(name, ended))
}

/** Whether an earlier execution has seen the end of a sleep, without storing it. */
function hasReturned(scheduler: StepScheduler, call: PendingCall, sleep: StepRecord): boolean {
  const { untilMs = 0, kind } = sleep
  const lost = lostBranch(call.frame.branch)
  // A sleep in a race branch always records its end, so no record means that the branch lost first. Older Dure releases
  // (whose records have no `kind`) did not record the end; such a sleep has ended if it was due before the race was
  // decided.
  if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
  // Those records do not show either that a sleep had ended before the steps that need compensation.
  if (scheduler.isReplayOnly && kind === undefined && !scheduler.hasAllCompensations) return true
  return !isRacing(call.frame.branch) && scheduler.timelines.of(call).hasPassed(sleep)
}

/** An execution that stores nothing has no new events, but still has to get past a sleep that is over. */
function isOverInReplay(
  scheduler: StepScheduler,
  { frame }: PendingCall,
  { untilMs = 0 }: StepRecord,
): boolean {
  const { isReplayOnly, isDryRun, stoppedAtMs, reachedAtMs } = scheduler
  if (
    !(isReplayOnly || isDryRun || stoppedAtMs !== undefined) ||
    isRacing(frame.branch) ||
    hasLost(frame.branch)
  )
    return false
  return untilMs <= (stoppedAtMs ?? Math.max(scheduler.nowMs(), reachedAtMs))
}
