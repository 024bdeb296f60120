import { errorDetails } from '../../../foundation/error-details.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { errorText } from '../../core/error-text.ts'
import type { FailureLog } from '../../core/failure-log.ts'
import type { AttemptCounts, FailureAction, FailurePolicy } from '../../core/failure-policy.ts'
import type { HandlerHealth } from '../../core/handler-health.ts'
import { listedClassOf, withCauses } from '../../core/listed-class.ts'
import { reportTrouble, type TroubleReport } from '../../core/monitor.ts'
import type { RetriedWork } from '../../core/saved-keys.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { AttemptsUsed } from '../claim/crashed-jobs.ts'
import type { Completion } from '../claim/job-completer.ts'
import { deadLetterOf, displaceDeadLetter, letterTtlMs } from '../dead-letter/dead-letter-rows.ts'
import { endingOf } from '../history/record-rows.ts'
import { workIdOf } from '../job-id.ts'
import { postpone, reschedule } from '../job-moves.ts'
import { completionOperations, failureOf } from '../job-outcome.ts'
import {
  describeJob,
  type FailedAttempt,
  logFieldsOf,
  type QueueRef,
  runsOf,
  type StoredJob,
  withAttempts,
} from '../job-rows.ts'
import { replaceAfterFailure } from '../outdated-retries.ts'

/** Maximum number of failed attempts recorded with a job: its first one and its latest ones. */
const FAILURES_MAX = 10
const FAILURE_CHARACTERS_MAX = 300
/**
 * The byte limit of a JSON-encoded error is its character limit times this factor. A character limit alone is not
 * enough: JSON escapes inflate an error that quotes binary data, which could overflow a row that also holds large job
 * data.
 */
const BYTES_PER_CHARACTER_MAX = 3
const ERROR_CHARACTERS_MAX = 2_000

/** The error that `job.snooze` throws to end the attempt. */
export class Snooze extends Error {
  override readonly name = 'Snooze'
  readonly snoozeMs: number

  constructor(snoozeMs: number) {
    super('job.snooze() ends the handler by throwing: do not catch this')
    this.snoozeMs = snoozeMs
  }
}

export const isSnooze = (error: unknown): boolean => error instanceof Snooze

/** Requeues a job whose batch has failed through no job's fault. Unlike after a snooze, it may share a batch again. */
export class Rebatch extends Snooze {}

/** Returns a job whose handler was not called to its position, with its expiry. */
export class Unclaim extends Snooze {}

/** Returns a job without a key to the queue, under this key. The attempt does not count. */
export class MoveToKey extends Unclaim {
  readonly key: string

  constructor(key: string) {
    super(0)
    this.key = key
  }
}

/** A debounced job's failure is over once a later job with its key has succeeded. */
export const healthIdOf = ({ id, debounce }: StoredJob): string =>
  debounce ? `debounce ${debounce.key}` : id

/** A job that is replayed or replaced has a new `addedAt`, and so does the next one with its idempotency key. */
export const retriedWorkOf = (job: StoredJob): RetriedWork => ({
  id: () => workIdOf(job),
  kind: job.name,
  sinceMs: runsOf(job) > 1 ? job.addedAt : undefined,
})

export interface FailureRules extends QueueRef {
  readonly policy: FailurePolicy<never>
  readonly log: FailureLog
  /** A remote worker has none. */
  readonly health?: HandlerHealth
  /** When the attempt started, which decides whether it is the last (default: now). */
  readonly startedAtMs?: number
  readonly isOverdue?: boolean
  readonly onTrouble?: OnTrouble | undefined
}

/** The counts of a claimed job, for the attempt that starts at this time. */
const countsOf = (job: StoredJob, policy: FailurePolicy<never>, startedAtMs: number): AttemptCounts =>
  policy.afterWait({ counted: job.begun, failedAt: job.failedAt, hangs: job.hangs }, job.dueAt, startedAtMs)

export function isLastAttempt(
  job: StoredJob,
  workerPolicy: FailurePolicy<never>,
  startedAtMs: number,
): boolean {
  const policy = workerPolicy.overriddenBy(job)
  return policy.isLast(countsOf(job, policy, startedAtMs), startedAtMs)
}

/**
 * Returns the writes that turn a failed attempt into a retry, a snooze, a dead letter or a skipped job. The attempt count
 * in `found` already includes that attempt.
 */
export function failureCompletion(
  rules: FailureRules,
  found: StoredJob,
  error: unknown,
  requested: FailureAction,
): Completion {
  const hasNoAttempt = error instanceof AttemptsUsed
  const { failOn } = found
  const listedAs =
    failOn &&
    withCauses(error)
      .map((each) => listedClassOf(each, failOn))
      .find(Boolean)
  // A business error is an answer for the job's saga, so it needs neither a retry nor a dead letter.
  const isAnswer = listedAs !== undefined && requested === 'retry'
  const action = isAnswer ? 'skip' : hasNoAttempt && requested !== 'skip' ? 'fail' : requested
  const claimed = { ...found, expiresAt: undefined, begun: hasNoAttempt ? found.begun - 1 : found.begun }
  const { context, queue, log, health, isOverdue } = rules
  const where = `queue ${queue}`
  const { runtime } = context
  const nowMs = runtime.clock.wallMs()
  const { startedAtMs = nowMs } = rules
  const policy = rules.policy.overriddenBy(claimed)
  const decision = policy.decide(action, countsOf(claimed, policy, startedAtMs), { startedAtMs, isOverdue })
  const { counted: begun, failedAt, hangs } = decision.counts
  const counted = { ...withAttempts(claimed, begun), failedAt, hangs, isRecovering: false }
  const isStillFailing = decision.action === 'retry' && !decision.isSnoozed
  if (!isStillFailing) health?.ended(healthIdOf(claimed))
  const retry = (job: StoredJob, delayMs: number): Operation[] =>
    job.isUnordered ? postpone(runtime, queue, job, nowMs + delayMs) : reschedule(queue, job, nowMs + delayMs)
  if (decision.action === 'retry' && decision.isSnoozed)
    return {
      operations: retry(
        { ...counted, isSnoozed: error instanceof Snooze && !(error instanceof Rebatch) },
        decision.delayMs,
      ),
    }
  const last = truncated(errorText(error), ERROR_CHARACTERS_MAX)
  const details = errorDetails(error, runtime)
  const failure = { attempt: claimed.begun, failedAtMs: Math.ceil(nowMs), error: last }
  const errors = [claimed.errors?.[0] ?? last, last] as const
  const job = { ...counted, errors, details, failures: withFailure(claimed.failures, failure) }
  const fields = {
    event: 'job-failed' as const,
    where,
    ...logFieldsOf(claimed),
    attempt: claimed.begun,
    err: error,
  }
  const message = (then: string): string =>
    `${where}: attempt ${claimed.begun} of ${describeJob(claimed)} failed, ${then}: ${last}`
  if (decision.action === 'retry') {
    const { delayMs } = decision
    const report = (): Promise<void> => {
      log.logRetry(fields, message('and will be retried'))
      health?.failed({
        id: healthIdOf(job),
        work: describeJob(job),
        error,
        failedAt: failedAt!,
        delayMs,
        fields: logFieldsOf(job),
      })
      return replaceAfterFailure(rules, job)
    }
    return { operations: retry(job, delayMs), report }
  }
  const outcome = failureOf(last, details, { listedAs })
  const ended = { ...job, ending: endingOf(rules, job) }
  if (decision.action === 'skip')
    return {
      operations: completionOperations(rules, ended, outcome),
      report: () =>
        log.log(
          fields,
          message(
            isAnswer
              ? "and is not retried, because its saga's undoOn lists the error"
              : 'and onError skipped the job',
          ),
        ),
    }
  return {
    // The outcome and the idempotency key expire with the dead letter.
    operations: [
      ...completionOperations(rules, ended, outcome, letterTtlMs(rules, job)),
      ...deadLetterOf(rules, ended, ended.ending?.atMs ?? nowMs, details),
    ],
    prepare: job.isOnce ? () => displaceDeadLetter(context, queue, claimed) : undefined,
    report: () => reportJob(rules, 'dead-letter', claimed, error, 'was dead-lettered'),
  }
}

export function reportJob(
  { context, queue, onTrouble }: FailureRules,
  kind: TroubleReport['kind'],
  job: StoredJob,
  error: unknown,
  what: string,
): void {
  const summary = `${describeJob(job)} ${what}`
  reportTrouble(context, onTrouble, {
    kind,
    where: `queue ${queue}`,
    error,
    summary,
    fields: logFieldsOf(job),
  })
}

function truncated(error: string, charactersMax: number): string {
  const start = error.slice(0, charactersMax).toWellFormed()
  const fits = Buffer.byteLength(JSON.stringify(start)) - 2 <= BYTES_PER_CHARACTER_MAX * charactersMax
  return fits ? start : start.slice(0, charactersMax / 2).toWellFormed()
}

function withFailure(failures: readonly FailedAttempt[] = [], failure: FailedAttempt): FailedAttempt[] {
  const all = [...failures, { ...failure, error: truncated(failure.error, FAILURE_CHARACTERS_MAX) }]
  return all.length > FAILURES_MAX ? all.toSpliced(1, 1) : all
}
