import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import {
  earlyRetries,
  failsAtOnce,
  fixedBackoffMs,
  hasFailed,
  misinformed,
  policyOf,
  repeatedLastAttempts,
} from '../harness/attempt-rules.ts'
import type { Attempt } from '../harness/handler.ts'
import { canNeverFit, type History } from './history.ts'

/** The options that a job brings with it, and its last attempt. */
export const attemptGuarantees = defineGuarantees<History>('jobs', {
  *'a job keeps its own name and attempt limit'({ jobs, setup, observations }) {
    for (const job of jobs) {
      if (job.attempts.length > 0 && (job.options.name ?? job.options.attempts) !== undefined) yield APPLIED
      yield* misinformed(job, policyOf(setup.work, job.options), 'jobs')
    }
    for (const open of new Set(observations.map((each) => each.open)))
      for (const [{ name, options }, state] of open)
        if (state.name !== options.name) yield `${name} is listed with the name ${state.name}`
  },

  *"an attempt is aborted when its job's handlerTimeoutMs has passed"({ jobs, setup, world }) {
    if (setup.batch || !world.environment.isVirtual) return
    for (const { name, attempts, options } of jobs)
      for (const { startMs, endMs, abortMs } of attempts) {
        const deadlineMs = startMs + (options.handlerTimeoutMs ?? Infinity)
        if (deadlineMs < Infinity && endMs >= deadlineMs) yield APPLIED
        if (Math.min(endMs, abortMs) > deadlineMs) yield `${name} ran longer`
      }
  },

  *'a job that runs out of attempts sees exactly one last attempt'({ jobs, setup, world, calls }) {
    // When a batch is aborted because of one job, the others are requeued.
    const isRebatched = (attempt: Attempt): boolean =>
      attempt.abortMs < Infinity && calls.some((call) => call.length > 1 && call.includes(attempt))
    for (const job of jobs) {
      yield* repeatedLastAttempts(world, job, policyOf(setup.work, job.options), isRebatched)
      const hasRunOut = job.deadLettered && !failsAtOnce(setup.work) && !canNeverFit(setup, job)
      // A crash between the claim and the handler uses up an attempt too.
      const mayBeLost = world.crashes.some(
        ({ atMs }) => atMs >= (job.attempts.at(-1)?.startMs ?? job.addedMs),
      )
      if (!hasRunOut || mayBeLost) continue
      yield APPLIED
      if (!job.attempts.at(-1)?.told.isLastAttempt)
        yield `${job.name} is a dead letter without a last attempt`
    }
  },
})

export const timedAttemptGuarantees = defineGuarantees<History>('jobs', {
  *'a retry is due after the backoffMs of its job, or else of its worker'({
    jobs,
    setup,
    world,
    calls,
    observations,
  }) {
    for (const job of jobs) {
      const policy = policyOf(setup.work, job.options)
      if (!job.isHurried) yield* earlyRetries(world, job, policy)
      for (const { line, open } of observations) {
        const { state, dueAtMs } = open.get(job) ?? {}
        const failed = job.attempts.findLast(({ start }) => start <= line)
        if (state !== 'delayed' || failed === undefined || !hasFailed(failed)) continue
        // The failure of a job is stored when its batch ends.
        const endMs = Math.max(...calls.find((call) => call.includes(failed))!.map((each) => each.endMs))
        if (dueAtMs! > endMs + (fixedBackoffMs(policy) ?? Infinity) + world.skewMs + 1)
          yield `${job.name} is due ${dueAtMs! - endMs} ms after its failure`
      }
    }
  },
})
