import type { BlockContext } from '../../core/block-context.ts'
import { findChild } from '../attempt/find-child.ts'
import { discardDeadJobs } from '../storage/dead-jobs.ts'
import { closeFanOut, fanOutId, putOutcomes, readState, storedOutcomes } from '../storage/fan-out.ts'
import { endMessage } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import {
  type Frontier,
  hasFailed,
  isRepeated,
  type JobsRecord,
  nextOrderOf,
  rootOf,
  type StepRecord,
} from '../storage/saga-rows.ts'
import {
  asEnded,
  asFailedAgain,
  asReopened,
  asRetryingJobs,
  withJobs,
  withMessageConsumed,
  withoutAttempt,
} from '../storage/step-transitions.ts'
import { lookUpJobs } from '../storage/unreported-jobs.ts'
import { collectChildMessages } from './collect-child-messages.ts'

/**
 * Prepares the journal of a retried run: deletes the steps to repeat, which have been compensated, and reopens the
 * failed ones, and those that the failure cut short. It can be repeated after a crash. Returns the name of a step whose jobs must end first, if there is one.
 */
export async function repairJournal(context: BlockContext, journal: Journal): Promise<string | undefined> {
  const { steps, run, claimed } = journal
  const failed = new Set(run.repair?.failed)
  const isRetried = (record: StepRecord): boolean =>
    (failed.has(record.order) && hasFailed(record)) || record.isCutShort === true
  // A nested step can run again only if the step around it does.
  const isReopened = (record: StepRecord): boolean => {
    if (!record.isCutShort) return isRetried(record)
    const root = rootOf(steps, record)
    return root.end === undefined || isRetried(root)
  }
  const isByOperator = run.holds === undefined && run.repair?.earlier === undefined
  await collectChildMessages(context, journal)
  for (const [name, record] of [...steps].sort(([, left], [, right]) => right.order - left.order)) {
    const { jobs, takenFrom = [] } = record
    if (isRepeated(journal, record)) {
      // A message that this step took over from a losing branch stays consumed.
      for (const source of takenFrom)
        if (steps.has(source)) await journal.write(source, withMessageConsumed(steps.get(source)!))
      if (jobs !== undefined) await discardDeadJobs(context, jobs)
      await journal.remove(name)
      if (jobs !== undefined) await closeFanOut(context.store, fanOutId(claimed, jobs), false)
    } else if (isReopened(record)) {
      if (await isChildErased(context, journal, name)) continue
      // In a race, the retry is an event of its own, so the events of other branches since the failure come first.
      const open = asReopened(record, run.repair?.isInRace && Math.ceil(context.runtime.clock.wallMs()))
      const next = jobs === undefined ? open : await reopenJobs(context, journal, { record, open, jobs })
      if (next === undefined) return name
      await journal.write(name, next)
    } else if (isByOperator && record.isAttempting && record.end === undefined)
      await journal.write(name, withoutAttempt(record))
  }
  const reported = new Set(journal.inbox.messages.map(({ name }) => name))
  const earlier =
    run.repair?.earlier ??
    [...steps].flatMap(([name, record]) =>
      hasFailed(record) || reported.has(endMessage(name)) ? record.order : [],
    )
  const nextOrder = nextOrderOf(steps)
  const frontier = run.frontier ?? frontierBefore(journal, failed)
  await journal.writeRun({ ...run, repair: undefined, repaired: { nextOrder, earlier }, frontier })
  return undefined
}

/** A child is kept while its parent may compensate it, so only an erasure removes it. Releases without `ifAbandoned` removed it sooner. */
async function isChildErased({ store }: BlockContext, journal: Journal, step: string): Promise<boolean> {
  const { child, ifAbandoned } = journal.steps.get(step)!
  if (child === undefined || ifAbandoned === undefined) return false
  return !(await findChild(store, journal, { saga: child.saga, step })).exists
}

/** An operator retries with a fix, which may replace the steps that failed. So the replay only has to get past the earlier ones. */
function frontierBefore({ run, steps }: Journal, failed: ReadonlySet<number>): Frontier {
  const firstFailed = Math.min(...failed)
  const earlier = [...steps.values()].filter(
    ({ order, inside, isAdded }) => order < firstFailed && !inside && !isAdded,
  )
  const previous = earlier.length === 0 ? [] : [Math.max(...earlier.map(({ order }) => order))]
  return {
    generation: run.generation,
    orders: previous,
    beside: [...failed],
    nextOrder: nextOrderOf(steps),
    isWaived: earlier.length === 0 || undefined,
  }
}

/** Returns the record with which a step adds its unsuccessful jobs again, or undefined while one may still succeed. */
async function reopenJobs(
  context: BlockContext,
  { run, claimed }: Journal,
  {
    record,
    open,
    jobs,
  }: { readonly record: StepRecord; readonly open: StepRecord; readonly jobs: JobsRecord },
): Promise<StepRecord | undefined> {
  const fanOut = fanOutId(claimed, jobs)
  const { store, runtime } = context
  const found = await readState(store, fanOut)
  if (found !== undefined && found.state.collectedCount < jobs.count) return undefined
  // An automatic retry that 0.8.0 has scheduled must not repeat a job with one attempt that failed after its step did.
  const failed = found?.state.failed
  if (run.holds !== undefined && failed?.isFinal) return asFailedAgain(open, record, failed)
  // The dead letters go first, so that none is replayed between the lookup and the job's return to the queue.
  await discardDeadJobs(context, jobs)
  const known = await storedOutcomes(store, fanOut)
  let hasFailures = false
  for await (const [index, end] of lookUpJobs(context, { fanOut, jobs, known })) {
    if (end === 'open') return undefined
    if (end === 'failed') hasFailures = true
    else await store.commit({ operations: [putOutcomes(fanOut, [[index, end]])] })
  }
  await closeFanOut(store, fanOut, true)
  if (hasFailures) return asRetryingJobs(open, jobs)
  return asEnded(withJobs(open, { ...jobs, outcomes: 'rows' }), { end: {}, endedAt: runtime.clock.wallMs() })
}
