import { errorDetails } from '../../foundation/error-details.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { claimOf } from '../core/claim/claim.ts'
import { UNRESPONSIVE_CAUSES } from '../core/claim/event-loop-watch.ts'
import { errorText } from '../core/error-text.ts'
import { type FailureAction, FailurePolicy } from '../core/failure-policy.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import { deadLetterOf } from './dead-letters.ts'
import type { HeldJob } from './job-claimer.ts'
import { Endings } from './job-completer.ts'
import type { Job, Task, WorkOptions } from './job-handler.ts'
import {
  confirmation,
  type EndValue,
  ended,
  failureOf,
  isPending,
  lostResult,
  resultOf,
  resultRow,
} from './job-outcome.ts'
import { encodeJob, jobKey } from './job-rows.ts'

interface Dependencies<Data, Result> {
  readonly task: Task<Data, Result>
  readonly options: WorkOptions<Data>
  readonly where: string
  readonly background: BackgroundTask
  readonly breaker: CircuitBreaker
  /** Called when the breaker has opened, with the error that opened it, or has closed. */
  readonly onBreakerChange: (error?: unknown) => void
}

/** How the handler ended. */
type Outcome = { readonly value: EndValue } | { readonly error: unknown }

/** Runs the handler for a claimed job, and stores the outcome: a result, a retry or a dead letter. */
export class JobExecutor<Data, Result> {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies<Data, Result>
  readonly #endings: Endings
  readonly #policy: FailurePolicy<Job<Data>>

  constructor(context: BlockContext, dependencies: Dependencies<Data, Result>) {
    this.#context = context
    this.#dependencies = dependencies
    const { where, background, options } = dependencies
    this.#endings = new Endings(context, { where, parent: background, onTrouble: options.onTrouble })
    this.#policy = new FailurePolicy(context, { kind: 'job', where }, options)
  }

  /** Never rejects. `freeSlot` is called once the handler has ended, before its outcome is stored. */
  async execute(held: HeldJob, freeSlot: () => void): Promise<void> {
    const { task } = this.#dependencies
    const { key, version, lease } = held
    let isConfirmed = false
    const claim = claimOf(this.#context.store, [{ key, version }], lease.signal, {
      get operations() {
        return confirmation(task.queue, held)
      },
      confirmed: () => (isConfirmed = true),
    })
    const job = Object.assign(claim, { id: held.id, attempt: held.begun, data: undefined as Data })
    let outcome: Outcome
    try {
      this.#refuseIfExhausted(held)
      job.data = await task.read(held.data)
      outcome = { value: this.#succeeded(held, await task.run(job, held.trace)) }
    } catch (error) {
      outcome = { error }
    }
    let ending: Ending | undefined
    if ('value' in outcome)
      ending = isConfirmed ? undefined : { operations: ended(task.queue, held, outcome.value) }
    else {
      const requested = await this.#policy.requestedAction(outcome.error, job)
      if (!isConfirmed) ending = this.#failed(held, outcome.error, requested)
    }
    freeSlot()
    if (ending !== undefined && (await this.#store(held, ending))) return
    if (task.keepsResults) await this.#completeConfirmed(held, outcome)
  }

  #refuseIfExhausted({ begun, by, errors }: HeldJob): void {
    if (begun <= this.#policy.attempts) return
    const used = `the job has used its ${begun - 1} attempt${begun === 2 ? '' : 's'}`
    // Without a previous holder, `attempts` was lowered while the job waited for its retry.
    if (by === undefined) throw new Error(`${used}; the last one failed with: ${errors?.[1]}`)
    throw new Error(`${used}, and the worker of the last one stopped responding: ${UNRESPONSIVE_CAUSES}`)
  }

  #succeeded({ id }: HeldJob, result: Result): EndValue {
    const { breaker, onBreakerChange, where } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.succeeded()
    if (wasOpen) onBreakerChange()
    try {
      return resultOf(result)
    } catch (err) {
      const message = `${where}: job ${id} is done, but its result cannot be stored: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'result-lost', where, job: id, err }, message)
      return lostResult(errorText(err))
    }
  }

  #failed(held: HeldJob, error: unknown, requested: FailureAction): Ending {
    const { task, where } = this.#dependencies
    const { clock } = this.#context.runtime
    const last = errorText(error)
    const decision = this.#policy.decide(requested, { ...held, counted: held.begun }, () =>
      this.#recordFailure(held, error),
    )
    const { counted, ...outage } = decision.counts
    const job = { ...held, ...outage, begun: counted }
    const errors = [held.errors?.[0] ?? last, last] as const
    const fields = { event: 'job-failed', where, job: held.id, attempt: held.begun, err: error }
    const warn = (then: string) => () =>
      logOf(this.#context).warn(
        fields,
        `${where}: attempt ${held.begun} of job ${held.id} failed, ${then}: ${last}`,
      )
    if (decision.action === 'retry') {
      const { by, ...note } = job
      const key = jobKey(task.queue, { ...job, dueAt: clock.wallMs() + decision.delayMs })
      const operations: Operation[] = [
        { kind: 'delete', key: job.key },
        { kind: 'put', key, value: encodeJob({ ...note, errors }, job.data) },
      ]
      return { operations, report: warn('and will be retried') }
    }
    const details = errorDetails(error, this.#context.runtime)
    const operations = ended(task.queue, held, failureOf(last, details))
    if (decision.action === 'skip') return { operations, report: warn('and onError skipped the job') }
    operations.push(deadLetterOf(task.queue, { ...job, errors }, clock.wallMs(), details))
    return { operations, report: () => this.#report('dead-letter', held, error, 'was dead-lettered') }
  }

  /** Passes the failure to the circuit breaker, and returns whether that is open. */
  #recordFailure(held: HeldJob, error: unknown): boolean {
    const { breaker, onBreakerChange } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.failed(held.id)
    if (breaker.isOpen !== wasOpen) onBreakerChange(error)
    return breaker.isOpen
  }

  /** False if a transaction of the handler has confirmed the job, unknown to this worker: inside an SQL transaction, or without a response. */
  async #store(held: HeldJob, { operations, report }: Ending): Promise<boolean> {
    const { task, where } = this.#dependencies
    const { key, version, lease, id } = held
    const stored = await this.#endings.write({ held: { key, version }, lease, operations })
    if (
      stored !== 'written' &&
      (await this.#endings.read(lease, () => isPending(this.#context, task.queue, held)))
    ) {
      return false
    }
    if (stored !== 'refused') report?.()
    else if (lease.signal.aborted) {
      const message = `${where}: the outcome of job ${id} was discarded, because this process lost its claim: ${UNRESPONSIVE_CAUSES}`
      logOf(this.#context).warn({ event: 'claim-lost', where, job: id }, message)
    }
    return true
  }

  /** `tx.confirm` has ended the job and marked its result as pending. This stores the result. */
  async #completeConfirmed(held: HeldJob, outcome: Outcome): Promise<void> {
    if ('error' in outcome) {
      this.#report(
        'handler-error',
        held,
        outcome.error,
        'is confirmed and will not be retried, but its handler threw',
      )
    }
    const value =
      'value' in outcome
        ? outcome.value
        : lostResult(
            `its handler threw after tx.confirm: ${errorText(outcome.error)}`,
            errorDetails(outcome.error, this.#context.runtime),
          )
    await this.#endings.write({
      lease: held.lease,
      operations: [resultRow(this.#dependencies.task.queue, held, value)],
    })
  }

  #report(kind: Trouble['kind'], { id }: HeldJob, error: unknown, what: string): void {
    const { options, where } = this.#dependencies
    reportTrouble(this.#context, options.onTrouble, {
      kind,
      where,
      error,
      summary: `job ${id} ${what}`,
      fields: { job: id },
    })
  }
}

interface Ending {
  readonly operations: readonly Operation[]
  /** Called once the operations are stored. */
  readonly report?: () => void
}
