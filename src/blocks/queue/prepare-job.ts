import type { BlockContext } from '../core/block-context.ts'
import { UNRESPONSIVE_CAUSES } from '../core/claim/event-loop-watch.ts'
import { logOf } from '../core/monitor.ts'
import type { ClaimedJob } from './claim/claim-writer.ts'
import { startDebounced } from './debounce.ts'
import type { Completion } from './job-failures.ts'
import { dequeue, reschedule, withoutRepeats } from './job-moves.ts'
import { completionOperations, expiredOutcome, type Outcomes } from './job-outcome.ts'
import { isExpired, rowKey } from './job-rows.ts'

/**
 * Whether a claimed job needs `prepareJob` before it runs: it is debounced, can expire, or may have stored progress.
 */
export const needsPreparation = ({ debounce, expiresAt, hasProgress, isLost }: ClaimedJob): boolean =>
  debounce !== undefined || expiresAt !== undefined || hasProgress === true || isLost === true

/**
 * Applies expiry and debouncing to a claimed job, and reads its progress. Returns the job to pass to the handler. If
 * the handler must not run, returns the writes to store instead; if the claim is lost, returns undefined. It is safe to
 * retry after any error.
 */
export async function prepareJob(
  context: BlockContext,
  { outcomes, where }: { readonly outcomes: Outcomes; readonly where: string },
  found: ClaimedJob,
): Promise<ClaimedJob | Completion | undefined> {
  const { queue } = outcomes
  const unstarted = { ...found, begun: found.begun - 1 }
  if (isExpired(unstarted, context.runtime.clock.wallMs())) {
    const message = `${where}: job ${found.id} expired before its first attempt`
    return {
      operations: completionOperations(outcomes, unstarted, expiredOutcome()),
      report: () => logOf(context).warn({ event: 'job-expired', where, job: found.id }, message),
    }
  }
  const started = found.debounce === undefined ? found : await startDebounced(context, queue, found)
  if (started === undefined) return undefined
  if (typeof started === 'number') {
    const released = dequeue(context.runtime, queue, found)
    return {
      operations: withoutRepeats([
        ...released,
        ...reschedule(queue, { ...unstarted, slot: undefined }, started),
      ]),
    }
  }
  if (!found.hasProgress && !found.isLost) return started
  return { ...started, progress: (await context.store.get(rowKey(queue, 'checkpoint', found.id))).value }
}

/** Throws if a claimed job has already used all its attempts. The job is then dead-lettered with that error. */
export function refuseIfExhausted({ begun, isLost, errors }: ClaimedJob, attempts: number): void {
  if (begun <= attempts) return
  const used = `the job has used its ${begun - 1} attempt${begun === 2 ? '' : 's'}`
  // The last attempt failed normally, and a retry was scheduled. So the job is over the limit only because `attempts`
  // has been lowered since then.
  if (!isLost) throw new Error(`${used}; the last one failed with: ${errors?.[1]}`)
  throw new Error(
    `${used}, and the worker of the last one stopped responding: ${UNRESPONSIVE_CAUSES}; a remote worker must send heartbeats within its lease (lease_ms)`,
  )
}
