import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { DAY_MS, skip } from '../harness/draw.ts'
import { type History, type Job, pairs } from './history.ts'

/** Unique keys, idempotency keys, and the dead letters that free them. */
export const keyGuarantees = defineGuarantees<History>('jobs', {
  *'a unique key has at most one pending job'({ jobs }) {
    const accepted = jobs.filter(({ options, duplicateOf }) => options.uniqueKey && !duplicateOf)
    for (const [first, second] of pairs(accepted)) {
      const start = second.attempts[0]?.start ?? Infinity
      // The handler of a job that has ended may still run, if it was aborted or has confirmed.
      const overlaps = first.attempts.some(
        (each) => each.start > start || (each.abortMs === Infinity && (each.confirmed ?? each.end) > start),
      )
      if (first.options.uniqueKey !== second.options.uniqueKey || first.cancelled) continue
      if (first.attempts.length > 0 && second.attempts.length > 0) yield APPLIED
      if (overlaps) yield `${second.name} started before ${first.name} had ended`
    }
  },

  *'an idempotency key deduplicates for a day, unless its job was cancelled, has expired or is discarded'(
    history,
  ) {
    for (const [first, second] of pairs(history.jobs)) {
      const { idempotencyKey } = second.options
      if (!idempotencyKey || first.options.idempotencyKey !== idempotencyKey || first.duplicateOf) continue
      const latest = latestOf(history, first, second)
      const isFreed = latest.cancelled || latest.discarded || mayBeForgotten(history, latest, second.addedMs)
      const isTaken = !isFreed && first.attempts.length > 0 && second.addedMs < first.addedMs + DAY_MS
      if (isTaken) yield APPLIED
      if (isTaken && !second.duplicateOf) yield `${second.name} was accepted after ${first.name}`
    }
  },

  *'a dead letter is kept until it is replayed or discarded, or for keepFailedMs'(history) {
    const { jobs, deadLetters, setup, observations } = history
    for (const job of jobs) {
      const isOwn = !job.duplicateOf && !job.mergedInto
      const hasFailed = job.reply?.code === 'job-failed' && isOwn && setup.work.onError !== skip
      if (!(job.deadLettered || hasFailed) || job.isReplayed || job.discarded) continue
      if (!mayBeForgotten(history, job, Date.now())) yield APPLIED
      if (deadLetters.includes(job)) continue
      const seenAt = observations.findLastIndex((each) => each.deadLetters.includes(job))
      const goneMs = observations[seenAt + 1]!.atMs
      if (!mayBeForgotten(history, job, seenAt === -1 ? Date.now() : goneMs)) yield `${job.name} is gone`
    }
  },
})

/** These need exact times, or observations during which nothing changes. */
export const timedKeyGuarantees = defineGuarantees<History>('jobs', {
  *'a unique key is listed with at most one pending job'({ listings }) {
    for (const { listed } of listings) {
      const pending = listed.filter(({ state }) => ['waiting', 'delayed', 'running'].includes(state))
      for (const [key, own] of Map.groupBy(pending, ({ uniqueKey }) => uniqueKey)) {
        if (key === undefined) continue
        yield APPLIED
        if (own.length > 1) yield `${own.length} pending jobs have ${key}`
      }
    }
  },

  *'a unique key refuses an add or a replay only while its job is pending'({ refusals, world }) {
    for (const { job, owner, pending } of refusals) {
      // The clocks may disagree about whether the owner has expired.
      const isPending = (each: Job): boolean =>
        pending.includes(each) || (world.skewMs > 0 && each.expiryMs + world.skewMs >= job.addedMs)
      yield APPLIED
      if (owner === undefined || owner.options.uniqueKey !== job.options.uniqueKey || !isPending(owner))
        yield `${job.name} was refused because of ${owner?.name ?? 'no job'}`
    }
  },

  *'a dead letter and its outcome expire after keepFailedMs'({ jobs, setup, world, listings, observations }) {
    const keepMs = (setup.queue.keepFailedMs ?? Infinity) + world.skewMs + EXPIRY_DELAY_MS
    for (const { failedMs = Infinity, isReplayed, discarded } of jobs)
      if (!isReplayed && !discarded && observations.at(-1)!.atMs > failedMs + keepMs) yield APPLIED
    for (const { atMs, deadLetters } of observations)
      for (const { name, failedMs } of deadLetters)
        if (atMs > failedMs! + keepMs) yield `${name} is still there`
    // A skipped job has no dead letter.
    if (setup.work.onError === skip) return
    for (const { atMs, listed } of listings)
      for (const { id, state, endedAtMs } of listed)
        if (state === 'failed' && atMs > endedAtMs! + keepMs) yield `${id} is still listed`
  },

  *'a dead letter frees its idempotency key when it is discarded or expires'(history) {
    const { jobs, setup, world } = history
    const keepMs = (setup.queue.keepFailedMs ?? Infinity) + world.skewMs + EXPIRY_DELAY_MS
    const isFreed = (owner: Job, job: Job): boolean => {
      const { discarded = Infinity, failedMs = Infinity } = latestOf(history, owner, job)
      return discarded <= job.added || failedMs + keepMs < job.addedMs
    }
    for (const job of jobs) {
      const { idempotencyKey } = job.options
      if (!idempotencyKey) continue
      const owner =
        job.duplicateOf ??
        jobs
          .slice(0, job.number)
          .findLast((each) => each.options.idempotencyKey === idempotencyKey && !each.duplicateOf)
      if (owner === undefined || !isFreed(owner, job)) continue
      // After a day, the key is free in any case.
      if (job.addedMs < owner.addedMs + DAY_MS) yield APPLIED
      if (job.duplicateOf) yield `${job.name} is a duplicate of ${latestOf(history, owner, job).name}`
    }
  },
})

/** The store may delete a row this long after its time to live. */
const EXPIRY_DELAY_MS = 1_000

/** The job itself, or its latest replay before `later` was added. */
const latestOf = ({ jobs }: History, job: Job, later: Job): Job =>
  jobs.slice(0, later.number).findLast(({ number }) => number === job.number)!

/** Whether a job may have failed at least `keepFailedMs` before this time. */
function mayBeForgotten({ setup, world }: History, job: Job, atMs: number): boolean {
  const { failedMs, reply, attempts, addedMs } = job
  if (failedMs === undefined && reply !== undefined && reply.code !== 'job-failed') return false
  // A dead letter may come and go between two observations.
  const earliestMs = failedMs ?? attempts.at(-1)?.startMs ?? addedMs
  // `failedAtMs` may have a fraction of a millisecond, which `Date.now()` drops from `atMs`.
  return Math.floor(earliestMs) + (setup.queue.keepFailedMs ?? Infinity) - world.skewMs <= atMs
}
