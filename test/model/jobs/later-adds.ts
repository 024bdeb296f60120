import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { failsAtOnce, hasFailed, mayHaveCrashed } from '../harness/attempt-rules.ts'
import { snooze } from '../harness/draw.ts'
import { hasSucceeded } from '../harness/handler.ts'
import { type History, type Job, resultOf } from './history.ts'

/** The adds with a job's unique key or debounce key that came after it had started. */
function laterAdds({ jobs }: History, job: Job): Job[] {
  // A replay keeps the debounce key of its dead letter.
  const { debounce } = jobs[job.number]!.options
  const hasSameKey = (add: Job): boolean =>
    debounce === undefined
      ? job.options.uniqueKey !== undefined && (add.duplicateOf ?? add.replaces) === job
      : add.key === job.key && add.options.debounce?.key === debounce.key
  const start = job.attempts[0]?.start ?? Infinity
  return jobs.filter((add) => add.added >= start && hasSameKey(add))
}

/** Records that a job which is seen for the first time has replaced the pending job with its id, if there is one. */
export function recordReplacement({ jobs, world }: History, job: Job, id: string): void {
  if (job.options.uniqueKey === undefined || jobs[job.number] !== job) return
  const owner = jobs.slice(0, job.number).findLast((each) => each.id === id && !each.duplicateOf)
  if (owner === undefined) return
  world.log(`${job.name} has replaced ${owner.name}`)
  owner.mergedInto = job
  job.replaces = owner
  job.duplicateOf = undefined
  // It was not enqueued before, and on an ordered key it may keep the place of that job.
  job.dueMs = Math.max(job.dueMs, Date.now())
  job.rank = undefined
  job.expiryMs = Infinity
}

/**
 * Records which debounced jobs were replaced by their successors. Their outcomes may have expired unseen, so these are the
 * failed jobs that have a successor, and no other end.
 */
export function recordSuccessors(history: History): void {
  const { jobs, effects, setup, world } = history
  if (setup.work.onError === snooze || failsAtOnce(setup.work)) return
  for (const job of jobs) {
    const { attempts, reply, deadLettered, cancelled, mergedInto, number, name } = job
    const last = attempts.at(-1)
    if (!jobs[number]!.options.debounce || last === undefined || mergedInto || deadLettered || cancelled)
      continue
    if (effects.has(name) || reply?.value === resultOf(job) || attempts.every(hasSucceeded)) continue
    if (world.crashes.length === 0 && (hasSucceeded(last) || last.told.isLastAttempt)) continue
    // A successor that is cancelled may not have replaced it yet. If it has, its callers get that end.
    const mayBeCancelled = reply === undefined || !('value' in reply)
    job.mergedInto = laterAdds(history, job).find((add) => mayBeCancelled || !finalAdd(add).cancelled)
  }
}

const finalAdd = (job: Job): Job =>
  job.mergedInto && job.attempts.length === 0 ? finalAdd(job.mergedInto) : job

/** These need exact times. */
export const laterAddGuarantees = defineGuarantees<History>('jobs', {
  *'an add with its unique key replaces only a job that has failed'({ jobs, calls }) {
    for (const { name, replaces } of jobs) {
      if (replaces === undefined) continue
      yield APPLIED
      // A timeout applies to the whole batch.
      const batches = calls
        .filter((call) => call.some((attempt) => replaces.attempts.includes(attempt)))
        .flat()
      if (!replaces.attempts.some(hasFailed) && batches.every(({ abortMs }) => abortMs === Infinity))
        yield `${name} replaced ${replaces.name}`
    }
  },

  *'a failed job is not retried after a later add with its unique key'(history) {
    for (const job of history.jobs) if (job.options.uniqueKey) yield* outdatedRetries(history, job)
  },

  *'a failed job is not retried after a later add with its debounce key'(history) {
    for (const job of history.jobs) if (job.options.debounce) yield* outdatedRetries(history, job)
  },

  *'an add with its unique key does not wait for the retry of a job'(history) {
    const { observations, world, setup } = history
    // After a crash, the add may wait until the retry is claimed.
    if (world.crashes.length > 0 || setup.work.onError === snooze) return
    for (const job of history.jobs) {
      const [add] = job.options.uniqueKey ? laterAdds(history, job) : []
      if (add === undefined) continue
      if (job.mergedInto) yield APPLIED
      for (const { line, open } of observations) {
        const failed = job.attempts.findLast(({ start }) => start <= line)
        if (
          line > add.added &&
          open.get(job)?.state === 'delayed' &&
          failed !== undefined &&
          hasFailed(failed)
        )
          yield `${job.name} waits for its retry after the add of ${add.name}`
      }
    }
  },
})

function* outdatedRetries(history: History, job: Job) {
  const { world, setup } = history
  // A retry that waits for its batch or its units is claimed already.
  if (setup.batch || setup.quota || setup.work.onError === snooze) return
  const add = laterAdds(history, job).find((each) => each.duplicateOf ?? !finalAdd(each).cancelled)
  if (add === undefined) return
  if (job.mergedInto) yield APPLIED
  for (const [at, retry] of job.attempts.slice(1).entries()) {
    const failed = job.attempts[at]!
    if (retry.startMs > add.addedMs && hasFailed(failed) && !mayHaveCrashed(world, failed, retry))
      yield `${job.name} was retried after the add of ${add.name}`
  }
}
