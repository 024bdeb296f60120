import { internal } from '../../../foundation/internal.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import type { ClaimState, Confirmation } from '../../core/claim/claim.ts'
import { checkDelay, type FailurePolicy } from '../../core/failure-policy.ts'
import type { HandlerRun } from '../../core/handler-run.ts'
import { type ClaimedJob, claimRowOf } from '../claim/claim-writer.ts'
import type { AttemptsUsed } from '../claim/crashed-jobs.ts'
import { endingOf } from '../history/record-rows.ts'
import type { Job } from '../job-handler.ts'
import type { Moment } from '../job-id.ts'
import {
  type Confirmed,
  confirmation,
  confirmedResult,
  type EncodedOutcome,
  readConfirmed,
} from '../job-outcome.ts'
import type { QueueRef } from '../job-rows.ts'
import { splitConfirmation } from '../large-record-parts.ts'
import { isLastAttempt, Snooze } from './job-failures.ts'
import { ProgressWriter } from './job-progress.ts'
import type { Refusal } from './job-quota.ts'

/**
 * The TTL of the progress rows of batched jobs. A batch's `tx.confirm` commit has no room to clean up those rows, so
 * the worker does it later, when it stores the results. The TTL prevents a leak if the worker dies in between.
 */
const BATCH_PROGRESS_TTL_MS = 30 * 24 * 60 * 60_000

/** The mutable state of one attempt. */
export interface Attempt {
  readonly run: HandlerRun<Confirmed>
  readonly claimed: ClaimedJob
  readonly startedAtMs: number
  readonly refusal: Refusal | undefined
  /** Set if the job has no attempt left. Only `onError` is then called. */
  readonly exhaustion: AttemptsUsed | undefined
  /** The writes of the latest `tx.confirm`, which may not have committed. */
  offered?: {
    readonly operations: readonly Operation[]
    /** The parts of the job's record that did not fit. The worker stores them after the handler has returned. */
    readonly parts: readonly Operation[]
    readonly hasResult: boolean
  }
  /** The moment under which `tx.confirm` records the job. A retried transaction keeps it, because either may commit. */
  ending?: Moment | undefined
  progress?: ProgressWriter
  /** Whether the handler was called. */
  hasStarted: boolean
  hasEnded: boolean
  /** Set once the handler has snoozed the job. It takes effect even if the handler catches the error. */
  snooze?: Snooze
}

/** What the jobs of one worker have in common. */
export interface WorkerSettings {
  readonly ref: QueueRef
  readonly policy: FailurePolicy<never>
  readonly isBatched: boolean
}

/** The claim of a job. Its rows and its confirmation are created on demand, because few handlers use them. */
class JobClaim implements ClaimState {
  readonly attempt: Attempt
  readonly settings: WorkerSettings

  constructor(attempt: Attempt, settings: WorkerSettings) {
    this.attempt = attempt
    this.settings = settings
  }

  get store(): ClaimState['store'] {
    return this.settings.ref.context.store
  }

  get signal(): AbortSignal {
    return this.attempt.run.signal
  }

  get rows(): ClaimState['rows'] {
    return [claimRowOf(this.attempt.claimed)]
  }

  get confirmation(): () => Confirmation {
    return () => confirmationOf(this)
  }
}

function confirmationOf(claim: JobClaim, result?: EncodedOutcome): Confirmation {
  const { attempt, settings } = claim
  const { id, version: token } = attempt.claimed
  return {
    get operations() {
      const job = settings.isBatched ? attempt.claimed : latest(attempt)
      attempt.ending ??= endingOf(settings.ref, job)
      const operations = confirmation(settings.ref, asConfirmed(attempt, job), result)
      attempt.offered = {
        ...splitConfirmation(operations, settings.isBatched),
        hasResult: result !== undefined,
      }
      return attempt.offered.operations
    },
    ...attempt.run.confirmation(result ? 'with-result' : 'without-result'),
    withResult: (own) => confirmationOf(claim, confirmedResult({ id, token, result: own })),
  }
}

function report({ attempt, settings: { ref, isBatched } }: JobClaim, progress: unknown): Promise<void> {
  const { id } = attempt.claimed
  attempt.progress ??= new ProgressWriter(ref.context, {
    queue: ref.queue,
    id,
    claim: claimRowOf(attempt.claimed),
    ttlMs: isBatched ? BATCH_PROGRESS_TTL_MS : undefined,
    isConfirmed: async () =>
      (attempt.run.confirmed ?? (await readConfirmed(ref, attempt.claimed))) !== undefined,
  })
  if (attempt.hasEnded) attempt.progress.end()
  attempt.run.progressReported()
  return attempt.progress.report(progress)
}

function snooze(attempt: Attempt, delayMs: number): never {
  checkDelay('the argument of job.snooze', delayMs)
  attempt.snooze = new Snooze(delayMs)
  throw attempt.snooze
}

/** Creates the signal on demand, and survives a spread. All jobs share this getter, and so their hidden class. */
const SIGNAL: PropertyDescriptor = {
  enumerable: true,
  get(this: { readonly [internal]: JobClaim }): AbortSignal {
    const { run } = this[internal].attempt
    run.signalRead()
    return run.signal
  },
}

/** The job that a handler receives. The worker fills in its data and its progress. */
export function handlerJob<Data>(
  attempt: Attempt,
  settings: WorkerSettings,
): Job<Data> & { data: Data; progress: unknown } {
  const { claimed, exhaustion } = attempt
  const claim = new JobClaim(attempt, settings)
  const job: Omit<Job<Data>, 'signal'> = {
    token: claimed.version,
    id: claimed.id,
    name: claimed.name ?? settings.ref.queue,
    key: claimed.group,
    addedAtMs: claimed.addedAt,
    scheduledFor: claimed.scheduledFor === undefined ? undefined : new Date(claimed.scheduledFor),
    attempt: exhaustion ? claimed.begun - 1 : claimed.begun,
    isLastAttempt: exhaustion !== undefined || isLastAttempt(claimed, settings.policy, attempt.startedAtMs),
    data: undefined as Data,
    progress: undefined,
    report: (progress) => report(claim, progress),
    snooze: (delayMs) => snooze(attempt, delayMs),
  }
  // The claim is not enumerable, so that a copy such as `{ ...job }` is not accepted as one.
  Object.defineProperty(job, internal, { value: claim })
  return Object.defineProperty(job, 'signal', SIGNAL) as Job<Data> & { progress: unknown }
}

/** The claimed job with the progress that its handler has last reported. */
export const latest = ({ claimed, progress }: Attempt): ClaimedJob =>
  progress?.latest === undefined ? claimed : { ...claimed, progress: progress.latest }

/** The job as its `tx.confirm` has recorded it. */
export const asConfirmed = ({ ending }: Attempt, job: ClaimedJob): ClaimedJob =>
  ending === undefined ? job : { ...job, ending }
