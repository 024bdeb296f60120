import { internal } from '../../../foundation/internal.ts'
import type { ClaimState, Confirmation } from '../../core/claim/claim.ts'
import { checkDelay } from '../../core/failure-policy.ts'
import type { HandlerRun } from '../../core/handler-run.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import { isExhausted, isLastAttempt } from '../claim/prepare-job.ts'
import type { Job } from '../job-handler.ts'
import {
  type Confirmed,
  confirmation,
  confirmedResult,
  type EncodedOutcome,
  readConfirmed,
} from '../job-outcome.ts'
import type { QueueRef } from '../job-rows.ts'
import { Snooze } from './job-failures.ts'
import { ProgressWriter } from './job-progress.ts'
import type { Refusal } from './job-quota.ts'
import type { RunningJob } from './running-jobs.ts'

/**
 * The TTL of the progress rows of batched jobs. A batch's `tx.confirm` commit has no room to clean up those rows, so
 * the worker does it later, when it stores the results. The TTL prevents a leak if the worker dies in between.
 */
const BATCH_PROGRESS_TTL_MS = 30 * 24 * 60 * 60_000

/** The mutable state of one attempt. */
export interface Attempt extends RunningJob {
  readonly run: HandlerRun
  readonly claimed: ClaimedJob
  readonly refusal: Refusal | undefined
  confirmed?: Confirmed | undefined
  hasJoinedSql?: boolean
  progress?: ProgressWriter
  hasEnded: boolean
  /** Set once the handler has snoozed the job. It takes effect even if the handler catches the error. */
  snooze?: Snooze
}

/** What the jobs of one worker have in common. */
export interface JobSettings {
  readonly ref: QueueRef
  readonly attempts: number
  readonly isBatched: boolean
}

/** The job that a handler receives. Its signal, claim and confirmation are created on demand, because few handlers use them. */
export class HandlerJob<Data> implements Job<Data> {
  /** Makes the signal survive a spread. All jobs share the getter, and so their hidden class. */
  static readonly #ownSignal: PropertyDescriptor = {
    enumerable: true,
    get(this: HandlerJob<unknown>): AbortSignal {
      return this.#attempt.run.signal
    },
  }

  declare readonly signal: AbortSignal
  readonly token: number
  readonly id: string
  readonly name: string
  readonly key: string | undefined
  readonly addedAtMs: number
  readonly attempt: number
  readonly isLastAttempt: boolean
  data = undefined as Data
  progress: unknown = undefined
  readonly #attempt: Attempt
  readonly #settings: JobSettings

  constructor(attempt: Attempt, settings: JobSettings) {
    const { claimed } = attempt
    this.#attempt = attempt
    this.#settings = settings
    this.token = claimed.version
    this.id = claimed.id
    this.name = claimed.name ?? settings.ref.queue
    this.key = claimed.group
    this.addedAtMs = claimed.addedAt
    this.attempt = isExhausted(claimed, settings.attempts) ? claimed.begun - 1 : claimed.begun
    this.isLastAttempt = isLastAttempt(claimed, settings.attempts)
    Object.defineProperty(this, 'signal', HandlerJob.#ownSignal)
  }

  // The two methods are properties, so that a handler may destructure its job.
  readonly report = (progress: unknown): Promise<void> => {
    const attempt = this.#attempt
    const { ref, isBatched } = this.#settings
    const { id, key, version } = attempt.claimed
    attempt.progress ??= new ProgressWriter(ref.context, {
      queue: ref.queue,
      id,
      claim: { key, version },
      ttlMs: isBatched ? BATCH_PROGRESS_TTL_MS : undefined,
      isConfirmed: async () =>
        (attempt.confirmed ?? (await readConfirmed(ref, attempt.claimed))) !== undefined,
    })
    if (attempt.hasEnded) attempt.progress.end()
    return attempt.progress.report(progress)
  }

  readonly snooze = (delayMs: number): never => {
    checkDelay('the argument of job.snooze', delayMs)
    this.#attempt.snooze = new Snooze(delayMs)
    throw this.#attempt.snooze
  }

  get [internal](): ClaimState {
    const { key, version } = this.#attempt.claimed
    const { store } = this.#settings.ref.context
    return { store, rows: [{ key, version }], confirmation: () => this.#confirmation() }
  }

  #confirmation(result?: EncodedOutcome): Confirmation {
    const attempt = this.#attempt
    const { ref, isBatched } = this.#settings
    const { id, version: token } = attempt.claimed
    return {
      get operations() {
        return confirmation(ref, isBatched ? attempt.claimed : latest(attempt), result)
      },
      confirmed: () => (attempt.confirmed = result ? 'with-result' : 'without-result'),
      joinedSql: () => (attempt.hasJoinedSql = true),
      withResult: (own) => this.#confirmation(confirmedResult({ id, token, result: own })),
    }
  }
}

/** The claimed job with the progress that its handler has last reported. */
export const latest = ({ claimed, progress }: Attempt): ClaimedJob =>
  progress?.latest === undefined ? claimed : { ...claimed, progress: progress.latest }
