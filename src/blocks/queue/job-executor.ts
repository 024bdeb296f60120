import { text } from '../../foundation/bytes.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import type { DureError } from '../../foundation/errors.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { type Confirmation, claimOf } from '../core/claim/claim.ts'
import { UNRESPONSIVE_CAUSES } from '../core/claim/event-loop-watch.ts'
import { errorText } from '../core/error-text.ts'
import { checkDelay, FailurePolicy } from '../core/failure-policy.ts'
import { DEFAULT_GRACE_MS, HandlerRun } from '../core/handler-run.ts'
import { logOf } from '../core/monitor.ts'
import { holdsBackOthers, markAborted, unmarkAborted } from './aborted-handlers.ts'
import { recordAttempt } from './activity/record-activity.ts'
import type { ClaimedJob } from './claim/claim-writer.ts'
import { awaitTurn, isSuspect, resumeRecovered } from './claim/suspects.ts'
import { JobCompleter, type WriteOutcome } from './job-completer.ts'
import { type Completion, JobFailures, Snooze, Unclaim } from './job-failures.ts'
import type { BatchMember, Job, Task, WorkOptions } from './job-handler.ts'
import { dequeue, putProgress, unclaim, withoutRepeats } from './job-moves.ts'
import {
  type Confirmed,
  callbackRows,
  completionOperations,
  confirmation,
  confirmedResult,
  type EncodedOutcome,
  endProgress,
  keepMsOf,
  lostResult,
  type Outcomes,
  readConfirmed,
  resultOf,
  resultRow,
  unstorableResult,
} from './job-outcome.ts'
import { ProgressWriter } from './job-progress.ts'
import { needsPreparation, prepareJob, refuseIfExhausted } from './prepare-job.ts'
import { attemptName, type RunningJob, RunningJobs } from './running-jobs.ts'

/**
 * The TTL of the progress rows of batched jobs. A batch's `tx.confirm` commit has no room to clean up those rows, so
 * the worker does it later, when it stores the results. The TTL prevents a leak if the worker dies in between.
 */
const BATCH_PROGRESS_TTL_MS = 30 * 24 * 60 * 60_000
const NO_RESULT = resultOf(undefined)
const NOT_KEPT = lostResult('its worker has keepMs 0; give producers and workers the same value')

interface Dependencies<Data, Result> {
  readonly task: Task<Data, Result>
  readonly options: WorkOptions<Data>
  readonly where: string
  readonly background: BackgroundTask
  readonly breaker: CircuitBreaker
  /** Fires when the worker stops starting jobs. */
  readonly closing: AbortSignal
  /** Called when the circuit breaker opens, with the error that opened it, and without an argument when it closes. */
  readonly onBreakerChange: (error?: unknown) => void
  /** Called after an attempt of a keyed job has ended, with the committed operations that stored its outcome. */
  readonly onKeyReleased: (operations: readonly Operation[]) => void
}

/** The concurrency slot of the worker in which a job runs. */
interface Slot {
  /** Called once the handler has returned or its grace period has passed, usually before the outcome is stored. */
  readonly free: () => void
  readonly member: BatchMember | undefined
}

/** How the handler ended. */
type Outcome = { readonly value: EncodedOutcome } | { readonly error: unknown }

/** The mutable state of one attempt. */
interface Attempt extends RunningJob {
  readonly claimed: ClaimedJob
  confirmed?: Confirmed | undefined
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
  readonly #unmarking: BackgroundTask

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
    this.#unmarking = new BackgroundTask(context, { ...reporting, action: 'free the slots of aborted jobs' })
  }

  /** Runs one attempt of a claimed job, and stores its outcome. Never rejects. */
  async execute(found: ClaimedJob, slot: Slot): Promise<void> {
    const { task, where } = this.#dependencies
    if (found.isRecovering) return this.#recover(found, slot)
    const prepared =
      task.keepsResults && needsPreparation(found)
        ? await this.#preparing.retryUntilStopped(found.lease.signal, () =>
            prepareJob(this.#context, { outcomes: this.#outcomes, where }, found),
          )
        : found
    return prepared !== undefined && 'key' in prepared
      ? this.#attempt(prepared, slot)
      : this.#skip(found, slot, prepared)
  }

  /** Runs a job whose last worker died, apart from other jobs that may have been the cause. */
  async #recover(found: ClaimedJob, slot: Slot): Promise<void> {
    const { task, closing } = this.#dependencies
    using _turn = isSuspect(found, this.#policy.attempts)
      ? await awaitTurn(this.#context.runtime, found, closing)
      : undefined
    if (closing.aborted) return await this.#skip(found, slot, { operations: unclaim(task.queue, found) })
    const resumed = await this.#preparing.retryUntilStopped(found.lease.signal, () =>
      resumeRecovered(this.#context, task.queue, found),
    )
    await (resumed === undefined ? this.#skip(found, slot) : this.execute(resumed, slot))
  }

  /** Ends a claim without calling the handler. There is no completion if the claim has been lost. */
  async #skip(found: ClaimedJob, slot: Slot, completion?: Completion): Promise<void> {
    slot.free()
    if (completion === undefined || (await this.#store(found, completion)) !== 'written')
      await this.#unmark(found)
  }

  /** Interrupts the running handlers, and requeues their jobs. These attempts do not count toward the retry limit. */
  release(reason: DureError): void {
    this.#running.release(reason)
  }

  close(): void {
    this.#running.close()
  }

  async #attempt(claimed: ClaimedJob, slot: Slot): Promise<void> {
    const { task, where, options } = this.#dependencies
    const run = new HandlerRun(this.#context, where, claimed.lease.signal)
    const attempt: Attempt = { claimed, run }
    const job = this.#jobOf(attempt)
    const name = attemptName(claimed.id, claimed.version)
    if (task.keepsResults) this.#running.add(name, attempt)
    const control = {
      trace: claimed.trace,
      member: slot.member,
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
        return this.#encode(attempt, await task.run(job, control))
      })
      if (attempt.snooze !== undefined && !attempt.confirmed) throw attempt.snooze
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
        ? !attempt.confirmed && {
            operations: completionOperations(this.#outcomes, latest(attempt), outcome.value),
          }
        : await this.#afterError(attempt, job, outcome.error)
    const { graceMs = DEFAULT_GRACE_MS } = options
    const stopping = run.isRunning ? run.stopped(graceMs).then(slot.free) : void slot.free()
    const marks = stopping && markAborted(this.#context, task.queue, claimed, graceMs)
    const stored = completion ? await this.#store(claimed, completion, marks) : attempt.confirmed
    if (stored === 'with-result' || stored === 'without-result') {
      if (task.keepsResults) await this.#completeConfirmed(latest(attempt), outcome, stored)
      return
    }
    // A cancellation has written the marks, but only for the default grace period.
    if (stored !== 'written' && marks?.length && graceMs > DEFAULT_GRACE_MS)
      await this.#completer.write({ lease: claimed.lease, operations: marks })
    if (stopping !== undefined) {
      const unmarked = stopping.then(() => this.#unmark(claimed))
      // The marks end with the session, so closing waits for a handler that has any, until its own timeout.
      if (marks?.length) await this.#running.untilReleased(unmarked)
    } else if (stored !== 'written') await this.#unmark(claimed)
  }

  /** Releases what an aborted attempt holds back. If the lease ends first, that releases it too. */
  async #unmark(claimed: ClaimedJob): Promise<void> {
    const { id, version: token, lease } = claimed
    if (!holdsBackOthers(claimed) || lease.signal.aborted) return
    await this.#unmarking.retryUntilStopped(lease.signal, () =>
      unmarkAborted(this.#context, this.#outcomes.queue, { id, token }),
    )
  }

  /** Records the attempt in the queue's statistics, unless it was snoozed, cancelled, or interrupted by a shutdown. */
  #count({ claimed, confirmed, ended }: Attempt, outcome: Outcome, startedAtMs: number): void {
    const isFailed = 'error' in outcome && !confirmed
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
    const { queue, keepsResults, batches } = this.#dependencies.task
    const outcomes = this.#outcomes
    const { id, key, version, lease, group, begun } = attempt.claimed
    const confirming = (result?: EncodedOutcome): Confirmation => ({
      get operations() {
        return keepsResults
          ? confirmation(outcomes, batches ? attempt.claimed : latest(attempt), result)
          : dequeue(runtime, queue, attempt.claimed)
      },
      confirmed: () => (attempt.confirmed = result ? 'with-result' : 'without-result'),
      withResult: (own) => confirming(confirmedResult({ id, token: version, result: own })),
    })
    const claim = claimOf(store, [{ key, version }], lease.signal, confirming())
    // In an application queue (`keepsResults`), `job.signal` is the signal of this attempt. In a saga's internal queue
    // it stays the lease's signal, because a saga can keep running after its job handler has returned.
    if (keepsResults)
      Object.defineProperty(claim, 'signal', { enumerable: true, get: () => attempt.run.signal })
    const report = (progress: unknown): Promise<void> => {
      attempt.progress ??= new ProgressWriter(this.#context, {
        queue,
        id,
        claim: { key, version },
        ttlMs: batches && BATCH_PROGRESS_TTL_MS,
        isConfirmed: async () =>
          (attempt.confirmed ?? (await readConfirmed(this.#context, queue, attempt.claimed))) !== undefined,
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
    if (error instanceof Unclaim) return { operations: unclaim(this.#outcomes.queue, attempt.claimed) }
    const { queue } = this.#dependencies.task
    const endedBy = attempt.ended?.reason === error ? attempt.ended?.by : undefined
    if (endedBy === 'cancelled') return undefined
    const claimed = latest(attempt)
    if (endedBy === 'released') {
      const operations = [
        ...unclaim(queue, { ...claimed, expiresAt: undefined }),
        ...putProgress(queue, claimed),
      ]
      return !attempt.confirmed && { operations }
    }
    const requested =
      attempt.snooze ?? (error instanceof Snooze ? error : await this.#policy.requestedAction(error, job))
    return (
      !attempt.confirmed &&
      this.#failures.completionOf({ ...claimed, expiresAt: undefined }, error, requested)
    )
  }

  #closeBreaker(): void {
    const { breaker, onBreakerChange } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.succeeded()
    if (wasOpen) onBreakerChange()
  }

  #encode({ claimed, confirmed }: Attempt, result: Result): EncodedOutcome {
    const { where } = this.#dependencies
    const { id } = claimed
    if (keepMsOf(this.#outcomes, claimed) === 0 && claimed.callback === undefined) return NOT_KEPT
    if (result === undefined || confirmed === 'with-result') return NO_RESULT
    try {
      return resultOf(result)
    } catch (err) {
      const message = `${where}: job ${id} is done, but its result cannot be stored: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'result-lost', where, job: id, err }, message)
      return unstorableResult(errorText(err))
    }
  }

  /**
   * Stores the outcome of an attempt, unless the handler has already completed the job with `tx.confirm`. The worker
   * learns that only here if the confirmation was part of an SQL transaction, or if its response was lost.
   */
  async #store(
    claimed: ClaimedJob,
    completion: Completion,
    marks?: readonly Operation[],
  ): Promise<WriteOutcome | Confirmed> {
    const { task, where, onKeyReleased } = this.#dependencies
    const { key, version, lease, id } = claimed
    const { prepare, report } = completion
    const operations = marks ? withoutRepeats([...completion.operations, ...marks]) : completion.operations
    const stored = await this.#completer.write({ claimed: { key, version }, lease, operations, prepare })
    if (claimed.slot !== undefined && stored === 'written') onKeyReleased(operations)
    const confirmed =
      stored !== 'written' &&
      (await this.#completer.read(lease, () => readConfirmed(this.#context, task.queue, claimed)))
    if (confirmed) return confirmed
    if (stored !== 'refused') report?.()
    else if (lease.signal.aborted) {
      const message = `${where}: the outcome of job ${id} was discarded, because this process lost its claim: ${UNRESPONSIVE_CAUSES}`
      logOf(this.#context).warn({ event: 'claim-lost', where, job: id }, message)
    }
    return stored
  }

  /** Stores what is left for a job that `tx.confirm` has completed: its progress, and its result if that is pending. */
  async #completeConfirmed(claimed: ClaimedJob, outcome: Outcome, confirmed: Confirmed): Promise<void> {
    const { where } = this.#dependencies
    if ('error' in outcome)
      this.#failures.report(
        'handler-error',
        claimed,
        outcome.error,
        'is confirmed and will not be retried, but its handler threw',
      )
    const operations = endProgress(this.#outcomes, claimed)
    if (confirmed === 'with-result') {
      if (operations.length > 0) await this.#completer.write({ lease: claimed.lease, operations })
      return
    }
    if ('value' in outcome && outcome.value !== NO_RESULT && outcome.value !== NOT_KEPT)
      logOf(this.#context).warnOnce(
        { event: 'result-not-confirmed', where, job: claimed.id },
        `${where}: the handler returned a result after tx.confirm(job), and a crash between the two would lose it: use tx.confirm(job, { result })`,
        `result-not-confirmed ${where}`,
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
        ...operations,
      ],
    })
  }
}

/** The job with the progress that its handler has reported. */
const latest = ({ claimed, progress }: Attempt): ClaimedJob =>
  progress?.latest === undefined ? claimed : { ...claimed, progress: progress.latest }
