import { CRASHES_MAX } from '../../../src/blocks/core/failure-policy.ts'
import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { LEAD_JOBS } from './generator.ts'
import { claimsOf, type History, hasFault, isStartedAhead, startOf } from './history.ts'

const PROMPT_MS = 100
/** By this time, the worker of a cancelled job has corrected its outcome. */
export const RECOUNT_MS = 1_000
const HELD_BYTES_MAX = 3_000_000

export const guarantees = defineGuarantees<History>('backlogs', {
  /** Without this, a store's scenarios could meet all other guarantees by making no such claim. */
  *'a backlog of short jobs is claimed ahead'(history) {
    const { setup, starts } = history
    if (setup.work.attempts === 1 || !starts[LEAD_JOBS - 1]?.isCalm) return
    yield APPLIED
    if (!starts.some((start) => isStartedAhead(history, start))) yield `none of ${starts.length} starts`
  },

  *'a job that was claimed ahead runs once, unless a worker crashes'(history) {
    for (const job of history.jobs) {
      if (!job.starts.some((start) => isStartedAhead(history, start))) continue
      yield APPLIED
      if (job.starts[1]?.isCalm) yield `job ${job.number} ran ${job.starts.length} times`
    }
  },

  *'a job that was claimed ahead and has not started uses no attempt'(history) {
    for (const job of history.jobs) {
      const claims = claimsOf(history, job)
      const unused = claims.filter((claim) => claim.isAhead && startOf(job, claim) === undefined)
      if (unused.some(({ atMs }) => hasFault(history, atMs, atMs + PROMPT_MS))) yield APPLIED
      const used = claims.filter((claim) => !unused.includes(claim))
      for (const { attempt, token } of job.starts)
        if (attempt > 1 + used.filter((claim) => claim.token < token).length)
          yield `job ${job.number} started its attempt ${attempt}`
      if (job.state?.state === 'failed' && used.length === 0) yield `job ${job.number} failed without a start`
    }
  },

  *'a worker with one attempt claims nothing ahead'(history) {
    if (history.setup.work.attempts !== 1) return
    for (const job of history.jobs) {
      yield APPLIED
      if (claimsOf(history, job).some(({ isAhead }) => isAhead)) yield `job ${job.number}`
    }
  },

  *'a job with one attempt, an expiry or a key for duplicates never starts ahead'(history) {
    for (const job of history.jobs.filter(({ special }) => special !== undefined)) {
      if (claimsOf(history, job).some(({ isAhead }) => isAhead)) yield APPLIED
      if (job.starts.some((start) => isStartedAhead(history, start)))
        yield `job ${job.number}: ${job.special}`
    }
  },

  *'a job that kills its workers is dead-lettered, at most one run late'(history) {
    for (const { number, starts, state } of history.jobs.filter(({ isKiller }) => isKiller)) {
      const uncounted = starts.some((start) => isStartedAhead(history, start)) ? 1 : 0
      if (uncounted > 0) yield APPLIED
      if (
        state?.state !== 'failed' ||
        starts.length > (history.setup.work.attempts ?? CRASHES_MAX) + uncounted
      )
        yield `job ${number} is ${state?.state} after ${starts.length} runs`
    }
  },

  *'jobs that were claimed ahead obey the concurrency'(history) {
    for (const start of history.starts.filter((each) => isStartedAhead(history, each))) {
      yield APPLIED
      if (start.runningCount > start.concurrency)
        yield `${start.runningCount} ran with job ${start.job.number}`
    }
  },

  *'one worker starts a backlog in order'({ world, starts }) {
    if (world.workers.length > 1) return
    // A debounced job waits for its start to be stored, and a job behind it may use another slot.
    const numbers = starts
      .filter(({ job, isCalm }) => isCalm && job.urgentSinceMs === undefined && job.special === undefined)
      .map(({ job }) => job.number)
    for (const [at, number] of numbers.entries()) {
      yield APPLIED
      if (number < numbers[at - 1]!) yield `job ${number} started after job ${numbers[at - 1]}`
    }
  },
})

/** These need exact times. */
export const timedGuarantees = defineGuarantees<History>('backlogs', {
  *'no job starts more than 100 ms after a pause'({ pauses, starts }) {
    for (const { fromMs, toMs } of pauses) {
      yield APPLIED
      const late = starts.find(({ atMs }) => atMs > fromMs + PROMPT_MS && atMs < toMs)
      if (late) yield `job ${late.job.number} started after ${late.atMs - fromMs} ms`
    }
  },

  *'no job starts more than 100 ms after its cancellation'(history) {
    for (const job of history.jobs) {
      const { cancelledAtMs = Infinity } = job
      if (cancelledAtMs < Infinity && claimsOf(history, job).at(-1)?.isAhead) yield APPLIED
      if (job.starts.some(({ atMs }) => atMs > cancelledAtMs + PROMPT_MS)) yield `job ${job.number}`
    }
  },

  *'a job that is cancelled while it is claimed ahead counts only the runs that started'(history) {
    for (const job of history.jobs) {
      const { cancelledAtMs, cancelledState: state, starts } = job
      const claims = claimsOf(history, job)
      if (cancelledAtMs === undefined || state === undefined || !claims.at(-1)?.isAhead) continue
      if (hasFault(history, claims[0]!.atMs, cancelledAtMs + RECOUNT_MS)) continue
      yield APPLIED
      if (state.runs !== starts.length || state.attempts !== starts.length)
        yield `job ${job.number} has ${state.attempts} attempts and ${state.runs} runs after ${starts.length} starts`
    }
  },

  *'no job overtakes one that has been more urgent for 100 ms'(history) {
    for (const job of history.jobs) {
      const { urgentSinceMs: sinceMs } = job
      const startMs = job.starts[0]?.atMs ?? Infinity
      if (sinceMs === undefined || history.world.skewMs > 0 || hasFault(history, sinceMs, startMs)) continue
      yield APPLIED
      const early = history.starts.find(
        (start) =>
          start.job.urgentSinceMs === undefined && start.atMs > sinceMs + PROMPT_MS && start.atMs < startMs,
      )
      if (early)
        yield `job ${early.job.number} started ${early.atMs - sinceMs} ms after job ${job.number} was added`
    }
  },

  *'a job that was claimed ahead starts within 100 ms, or is free for other workers'(history) {
    for (const job of history.jobs)
      for (const claim of claimsOf(history, job)) {
        if (!claim.isAhead || hasFault(history, claim.atMs, claim.atMs + PROMPT_MS)) continue
        yield APPLIED
        const heldMs = (startOf(job, claim)?.atMs ?? claim.endMs) - claim.atMs
        if (heldMs > PROMPT_MS) yield `job ${job.number} was held for ${heldMs} ms`
      }
  },

  *'a worker holds a bounded amount of data ahead'(history) {
    const held = history.jobs
      .filter(({ sizeBytes }) => sizeBytes > 0)
      .flatMap((job) =>
        claimsOf(history, job)
          .filter(({ isAhead }) => isAhead)
          .map((claim) => ({ ...claim, ...job, untilMs: startOf(job, claim)?.atMs ?? claim.endMs })),
      )
    for (const { session, atMs } of held) {
      yield APPLIED
      const together = held.filter(
        (each) => each.session === session && each.atMs <= atMs && atMs < each.untilMs,
      )
      const sizeBytes = together.reduce((sum, each) => sum + each.sizeBytes, 0)
      if (sizeBytes > HELD_BYTES_MAX) yield `${sizeBytes} bytes`
    }
  },

  *'counts and lists do not report the jobs that wait ahead as running'(history) {
    const claims = [...history.claims.values()].flat()
    for (const { running, slots, atMs } of history.reports) {
      // A dead worker's session outlives it, and so do the outcomes that it has not stored.
      if (hasFault(history, atMs - 60_000, atMs)) continue
      if (claims.filter((each) => each.atMs <= atMs && atMs < each.endMs).length > 2 * slots) yield APPLIED
      // A job also counts as running while its outcome is being stored.
      if (running > 2 * slots) yield `${running} running jobs in ${slots} slots`
    }
  },
})
