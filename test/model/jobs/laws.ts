import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { policyOf, retriedByTime } from '../harness/attempt-rules.ts'
import { isUndisputed } from '../harness/finished-work.ts'
import type { Attempt } from '../harness/handler.ts'
import { type History, type Job, resultOf } from './history.ts'

/** The laws for jobs. They need exact times. `attempts/` checks the law of `ifDisconnected`. */
export const laws = defineGuarantees<History>('jobs', {
  *'a job is retried until its time has passed or its attempts are used'({ jobs, setup, world }) {
    // The failure of a job is stored when its batch ends, and `retry` starts its time again.
    for (const job of jobs)
      yield* retriedByTime(world, job, policyOf(setup.work, job.options), {
        isContinuous: !setup.batch && !job.isHurried,
      })
  },

  *"a job's state shows how often its handler ran"({ runCounts, world, setup }) {
    for (const { job, state, runs, started, line } of runCounts) {
      // A claim counts before its handler starts: it may wait for its batch or its units, or be lost with its worker.
      const isClaimed = state === 'running' || (job.cancelled !== undefined && (setup.batch || setup.quota))
      const lost = world.crashes.filter((each) => each.atMs >= job.addedMs && each.line <= line).length
      if (started > 0) yield APPLIED
      if (runs < started || runs > started + lost + (isClaimed ? 1 : 0))
        yield `${job.name} is ${state} with ${runs} runs, and its handler had started ${started} times`
    }
  },

  *'finished work is not discarded while its worker lives and no other has taken the job'(history) {
    for (const job of history.jobs) {
      for (const [at, attempt] of job.attempts.entries()) {
        const discarded = job.attempts[at + 1]?.start ?? job.deadLettered
        if (
          !isFinished(history, job, attempt) ||
          !isUndisputed(history.world, attempt, discarded ?? attempt.end)
        )
          continue
        yield APPLIED
        if (discarded !== undefined) yield `${job.name} ran again or failed after it had returned`
      }
    }
  },

  *'a job whose handler has seen its lease end is not done, unless it has confirmed'({ jobs }) {
    for (const job of jobs) {
      const returns = job.attempts.filter(({ outcome }) => outcome === 'returns')
      const stopped = returns.filter(({ abortCode }) => abortCode === 'lease-lost')
      if (stopped.length === 0 || !job.reply || job.attempts.some(({ confirmed }) => confirmed)) continue
      yield APPLIED
      if (stopped.length === returns.length && job.reply.value === resultOf(job))
        yield `${job.name} has the result of an aborted handler`
    }
  },
})

/** Whether the handler has returned, and neither it nor its batch was aborted. These handlers all read their signals; those of `attempts/` may not. */
const isFinished = ({ calls }: History, job: Job, attempt: Attempt): boolean =>
  attempt.outcome === 'returns' &&
  job.cancelled === undefined &&
  calls.find((call) => call.includes(attempt))!.every(({ abortMs }) => abortMs === Infinity)
