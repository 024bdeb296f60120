import { text } from '../../foundation/bytes.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import type { DureError } from '../../foundation/errors.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { claimOf } from '../core/claim/claim.ts'
import { UNRESPONSIVE_CAUSES } from '../core/claim/event-loop-watch.ts'
import { errorText } from '../core/error-text.ts'
import { checkDelay, FailurePolicy } from '../core/failure-policy.ts'
import { HandlerRun } from '../core/handler-run.ts'
import { logOf } from '../core/monitor.ts'
import { recordAttempt } from './activity/record-activity.ts'
import type { ClaimedJob } from './claim/claim-writer.ts'
import { JobCompleter } from './job-completer.ts'
import { type Completion, JobFailures, Snooze } from './job-failures.ts'
import type { Job, Task, WorkOptions } from './job-handler.ts'
import { dequeue, enqueue, putProgress } from './job-moves.ts'
import {
  callbackRows,
  completionOperations,
  confirmation,
  type EncodedOutcome,
  endProgress,
  isPending,
  lostResult,
  type Outcomes,
  resultOf,
  resultRow,
} from './job-outcome.ts'
import { ProgressWriter } from './job-progress.ts'
import { needsPreparation, prepareJob, refuseIfExhausted } from './prepare-job.ts'
import { attemptName, type RunningJob, RunningJobs } from './running-jobs.ts'

/**
 * The TTL of the progress rows of batched jobs. A batch's `tx.confirm` commit has no room to clean up those rows, so
 * the worker does it later, when it stores the results. The TTL prevents a leak if the worker dies in between.
 */
const BATCH_PROGRESS_TTL_MS = 30 * 24 * 60 * 60_000

interface Dependencies<Data, Result> {
  readonly task: Task<Data, Result>
  readonly options: WorkOptions<Data>
  readonly where: string
  readonly background: BackgroundTask
  readonly breaker: CircuitBreaker
  /** Called when the circuit breaker opens, with the error that opened it, and without an argument when it closes. */
  readonly onBreakerChange: (error?: unknown) => void
  /** Called after an attempt of a keyed job has ended, with the committed operations that stored its outcome. */
  readonly onKeyReleased: (operations: readonly Operation[]) => void
}

/** How the handler ended. */
type Outcome = { readonly value: EncodedOutcome } | { readonly error: unknown }

/** The mutable state of one attempt. */
interface Attempt extends RunningJob {
  readonly claimed: ClaimedJob
  isConfirmed: boolean
  progress?: ProgressWriter
  hasEnded?: boolean
  /** Set once the handler has snoozed the job. It takes effect even if the handler catches the error. */
  snooze?: Snooze
}

/** Runs the handler for a claimed job, and stores the outcome: a result, a retry or a dead letter. */
export class JobExecutor<Data, Result> {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies<Data, Result>
  readonly #outcomes: Outcomes
  readonly #completer: JobCompleter
  readonly #policy: FailurePolicy<Job<Data>>
  readonly #failures: JobFailures
  readonly #running: RunningJobs
  readonly #preparing: BackgroundTask

  constructor(context: BlockContext, dependencies: Dependencies<Data, Result>) {
    const { task, where, background, options } = dependencies
    const reporting = { where, parent: background, onTrouble: options.onTrouble }
    const outcomes = { runtime: context.runtime, queue: task.queue, keepMs: task.keepMs }
    const policy = new FailurePolicy(context, { kind: 'job', where }, options)
    this.#context = context
    this.#dependencies = dependencies
    this.#outcomes = outcomes
    this.#policy = policy
    this.#completer = new JobCompleter(context, reporting)
    this.#failures = new JobFailures(context, { ...dependencies, ...reporting, outcomes, policy })
    this.#running = new RunningJobs(context, task.queue, reporting)
    this.#preparing = new BackgroundTask(context, { ...reporting, action: 'prepare jobs for their handler' })
  }

  /**
   * Runs one attempt of a claimed job, and stores its outcome. `freeSlot` is called once the handler has ended, before
   * the outcome is stored. Never rejects.
   */
  async execute(found: ClaimedJob, freeSlot: () => void): Promise<void> {
    const { task, where } = this.#dependencies
    const prepared =
      task.keepsResults && needsPreparation(found)
        ? await this.#preparing.retryUntilStopped(found.lease.signal, () =>
            prepareJob(this.#context, { outcomes: this.#outcomes, where }, found),
          )
        : found
    if (prepared !== undefined && 'key' in prepared) return this.#attempt(prepared, freeSlot)
    freeSlot()
    if (prepared !== undefined) await this.#store(found, prepared)
  }

  /** Interrupts the running handlers, and requeues their jobs. These attempts do not count toward the retry limit. */
  release(reason: DureError): void {
    this.#running.release(reason)
  }

  close(): void {
    this.#running.close()
  }

  async #attempt(claimed: ClaimedJob, freeSlot: () => void): Promise<void> {
    const { task, where, options } = this.#dependencies
    const run = new HandlerRun(this.#context, where, claimed.lease.signal)
    const attempt: Attempt = { claimed, run, isConfirmed: false }
    const job = this.#jobOf(attempt)
    const name = attemptName(claimed.id, claimed.version)
    if (task.keepsResults) this.#running.add(name, attempt)
    const control = {
      trace: claimed.trace,
      isRetry: claimed.failures !== undefined || claimed.begun > 1,
      startTimeout: () => run.startTimeout(options.timeoutMs),
    }
    const startedAtMs = this.#context.runtime.clock.wallMs()
    let outcome: Outcome
    try {
      refuseIfExhausted(claimed, this.#policy.attempts)
      // The result is serialized as soon as the handler returns it, before other code can mutate it.
      const value = await run.run(async () => {
        if (claimed.progress !== undefined) job.progress = JSON.parse(text(claimed.progress))
        job.data = await task.read(claimed.data)
        // The attempt may have been cancelled or released while an asynchronous schema was reading its data.
        if (attempt.ended !== undefined) throw attempt.ended.reason
        return this.#encode(claimed, await task.run(job, control))
      })
      if (attempt.snooze !== undefined && !attempt.isConfirmed) throw attempt.snooze
      outcome = { value }
      this.#closeBreaker()
    } catch (error) {
      outcome = { error }
    }
    this.#running.delete(name)
    attempt.hasEnded = true
    attempt.progress?.end()
    if (task.keepsResults) this.#count(attempt, outcome, startedAtMs)
    const completion =
      'value' in outcome
        ? !attempt.isConfirmed && {
            operations: completionOperations(this.#outcomes, latest(attempt), outcome.value),
          }
        : await this.#afterError(attempt, job, outcome.error)
    freeSlot()
    if (completion === undefined || (completion && (await this.#store(claimed, completion)))) return
    if (task.keepsResults) await this.#completeConfirmed(latest(attempt), outcome)
  }

  /** Records the attempt in the queue's statistics, unless it was snoozed, cancelled, or interrupted by a shutdown. */
  #count({ claimed, isConfirmed, ended }: Attempt, outcome: Outcome, startedAtMs: number): void {
    const isFailed = 'error' in outcome && !isConfirmed
    if (isFailed && (ended !== undefined || outcome.error instanceof Snooze)) return
    recordAttempt(this.#context, this.#dependencies.task.queue, {
      key: claimed.group,
      isFailed,
      waitMs: startedAtMs - claimed.dueAt,
      runMs: this.#context.runtime.clock.wallMs() - startedAtMs,
    })
  }

  #jobOf(attempt: Attempt): Job<Data> & { data: Data; progress: unknown } {
    const { store, runtime } = this.#context
    const { queue, keepsResults, batchSize = 1 } = this.#dependencies.task
    const outcomes = this.#outcomes
    const { id, key, version, lease, group, begun } = attempt.claimed
    const claim = claimOf(store, [{ key, version }], lease.signal, {
      get operations() {
        return keepsResults
          ? confirmation(outcomes, batchSize > 1 ? attempt.claimed : latest(attempt))
          : dequeue(runtime, queue, attempt.claimed)
      },
      confirmed: () => (attempt.isConfirmed = true),
    })
    // In an application queue (`keepsResults`), `job.signal` is the signal of this attempt. In a saga's internal queue
    // it stays the lease's signal, because a saga can keep running after its job handler has returned.
    if (keepsResults)
      Object.defineProperty(claim, 'signal', { enumerable: true, get: () => attempt.run.signal })
    const report = (progress: unknown): Promise<void> => {
      attempt.progress ??= new ProgressWriter(this.#context, {
        ...{ queue, id, claim: { key, version }, ttlMs: batchSize > 1 ? BATCH_PROGRESS_TTL_MS : undefined },
        isConfirmed: async () => attempt.isConfirmed || isPending(this.#context, queue, attempt.claimed),
      })
      if (attempt.hasEnded) attempt.progress.end()
      return attempt.progress.report(progress)
    }
    const fields = { id, key: group, attempt: begun, data: undefined as Data, progress: undefined as unknown }
    const snooze = (delayMs: number): never => {
      checkDelay('the argument of job.snooze', delayMs)
      attempt.snooze = new Snooze(delayMs)
      throw attempt.snooze
    }
    return Object.assign(claim, fields, { report, snooze })
  }

  /**
   * Returns the writes that end a failed attempt. Returns false if the handler has already completed the job with
   * `tx.confirm`, or undefined if the job was cancelled.
   */
  async #afterError(
    attempt: Attempt,
    job: Job<Data>,
    error: unknown,
  ): Promise<Completion | false | undefined> {
    const { queue } = this.#dependencies.task
    const endedBy = attempt.ended?.reason === error ? attempt.ended?.by : undefined
    if (endedBy === 'cancelled') return undefined
    const claimed = latest(attempt)
    if (endedBy === 'released') {
      const requeued = enqueue(queue, { ...claimed, begun: claimed.begun - 1, expiresAt: undefined })
      const operations: Operation[] = [
        { kind: 'delete', key: claimed.key },
        ...requeued,
        ...putProgress(queue, claimed),
      ]
      return !attempt.isConfirmed && { operations }
    }
    const requested =
      attempt.snooze ?? (error instanceof Snooze ? error : await this.#policy.requestedAction(error, job))
    return (
      !attempt.isConfirmed &&
      this.#failures.completionOf({ ...claimed, expiresAt: undefined }, error, requested)
    )
  }

  #closeBreaker(): void {
    const { breaker, onBreakerChange } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.succeeded()
    if (wasOpen) onBreakerChange()
  }

  #encode({ id, callback }: ClaimedJob, result: Result): EncodedOutcome {
    const { where, task } = this.#dependencies
    try {
      return resultOf(task.keepMs === 0 && callback === undefined ? undefined : result)
    } catch (err) {
      const message = `${where}: job ${id} is done, but its result cannot be stored: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'result-lost', where, job: id, err }, message)
      return lostResult(errorText(err))
    }
  }

  /**
   * Stores the outcome of an attempt. Returns false if the handler had already completed the job with `tx.confirm`. The
   * worker learns that only here if the confirmation was part of an SQL transaction, or if its response was lost.
   */
  async #store(claimed: ClaimedJob, { operations, report }: Completion): Promise<boolean> {
    const { task, where, onKeyReleased } = this.#dependencies
    const { key, version, lease, id } = claimed
    const stored = await this.#completer.write({ claimed: { key, version }, lease, operations })
    if (claimed.slot !== undefined && stored === 'written') onKeyReleased(operations)
    if (
      stored !== 'written' &&
      (await this.#completer.read(lease, () => isPending(this.#context, task.queue, claimed)))
    )
      return false
    if (stored !== 'refused') report?.()
    else if (lease.signal.aborted) {
      const message = `${where}: the outcome of job ${id} was discarded, because this process lost its claim: ${UNRESPONSIVE_CAUSES}`
      logOf(this.#context).warn({ event: 'claim-lost', where, job: id }, message)
    }
    return true
  }

  /**
   * Stores the handler's result for a job that `tx.confirm` has already completed, whose result was marked as pending
   * until now.
   */
  async #completeConfirmed(claimed: ClaimedJob, outcome: Outcome): Promise<void> {
    if ('error' in outcome)
      this.#failures.report(
        'handler-error',
        claimed,
        outcome.error,
        'is confirmed and will not be retried, but its handler threw',
      )
    const value =
      'value' in outcome
        ? outcome.value
        : lostResult(
            `its handler threw after tx.confirm: ${errorText(outcome.error)}`,
            errorDetails(outcome.error, this.#context.runtime),
          )
    await this.#completer.write({
      lease: claimed.lease,
      operations: [
        resultRow(this.#outcomes, claimed, value),
        ...callbackRows(this.#outcomes, claimed, value),
        ...endProgress(this.#outcomes, claimed),
      ],
    })
  }
}

/** The job with the progress that its handler has reported. */
const latest = ({ claimed, progress }: Attempt): ClaimedJob =>
  progress?.latest === undefined ? claimed : { ...claimed, progress: progress.latest }
