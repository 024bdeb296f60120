import { backoffMs } from '../../foundation/backoff.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import type { DureError } from '../../foundation/errors.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { PROJECTION_BACKOFF, PROJECTION_STUCK_AFTER_FAILURES } from '../core/failure-policy.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { EventFailure } from './event-failure.ts'
import type { ProjectionTarget } from './projection-target.ts'
import { recordStuck } from './stuck-rows.ts'

/** An event blocks the projection until the checkpoint moves, also while no process runs it. */
const EVENT_TTL_MS = 24 * 60 * 60_000
/** Other errors can end without a new checkpoint. Each retry renews their record. */
const OTHER_TTL_MS = 60_000

interface ReporterOptions {
  readonly name: string
  readonly version: number
  readonly source: { readonly name: string }
  readonly target: Pick<ProjectionTarget<never>, 'checkpointKey'>
  readonly allowTrimmed?: boolean | undefined
  readonly onTrouble?: OnTrouble | undefined
}

/** Reports why a projection does not advance: to the log, `onTrouble`, `dure.health()` and the store. */
export class FailureReporter {
  readonly #context: BlockContext
  readonly #task: BackgroundTask
  readonly #options: ReporterOptions
  readonly #where: string
  #failures = 0
  #isStuck = false
  /** The id of the event that this process has left to another. If it comes back, its failures continue to count. */
  #handedOver: string | undefined

  constructor(context: BlockContext, task: BackgroundTask, options: ReporterOptions) {
    this.#context = context
    this.#task = task
    this.#options = options
    this.#where = `projection ${options.name}`
  }

  /** Consecutive failures without progress. */
  get failures(): number {
    return this.#failures
  }

  /** Reports a failure, and returns the delay before the next attempt. `isStarting` if it precedes the first batch. */
  async failed(error: unknown, isStarting: boolean): Promise<number> {
    if (error instanceof EventFailure) return this.#eventFailed(error)
    // Report a transient error to `onTrouble` once it has recurred several times. `#task.failed` reports permanent
    // errors itself.
    if (++this.#failures === PROJECTION_STUCK_AFTER_FAILURES && isTransient(error))
      this.#reportStuck('cannot continue', error)
    const delayMs = this.#task.failed(error)
    const hasLostEvents = hasCode(error, 'compacted') && this.#failures >= PROJECTION_STUCK_AFTER_FAILURES
    const isRefusal = isStarting && (hasLostEvents || hasCode(error, 'invalid'))
    // The error is already reported, and may be the reason why the store refuses this write.
    if (hasLostEvents || !isTransient(error))
      await this.#record(errorText(error), error, OTHER_TTL_MS, isRefusal).catch(() => undefined)
    return delayMs
  }

  /** Reports that no events are applied, although nothing has thrown. */
  stalled(error: DureError): void {
    if (!this.#isStuck) this.#reportStuck('is not updated', error)
    this.#isStuck = true
    this.#task.degrade(error)
  }

  /** Like `stalled`, for a batch that does not end. The store shows it until the checkpoint moves. */
  hung(error: DureError): void {
    this.stalled(error)
    this.#recordHang(error)
  }

  /** The transaction timed out while `handle` was running. Call it before `failed`, which reports the error. */
  timedOut(error: DureError): void {
    if (this.#failures + 1 >= PROJECTION_STUCK_AFTER_FAILURES) this.#recordHang(error)
  }

  progressed(): void {
    if (this.#isStuck) {
      const fields = { event: 'recovered' as const, where: this.#where, failures: this.#failures }
      logOf(this.#context).warn(fields, `${this.#where}: is no longer stuck`)
    }
    this.#reset()
  }

  /** This process no longer leads. The next leader reports any event that still fails. */
  resigned(handedOver: EventFailure | undefined): void {
    this.#handedOver = handedOver?.event.id
    if (handedOver === undefined) this.#reset()
    else this.#task.restore()
  }

  async #eventFailed({ cause, event, message, report }: EventFailure): Promise<number> {
    if (this.#handedOver !== undefined && this.#handedOver !== event.id) this.#reset()
    const failures = ++this.#failures
    const fields = { version: this.#options.version, id: event.id, key: event.key, err: cause }
    this.#task.succeeded()
    this.#task.degrade(report)
    if (failures === 1) {
      logOf(this.#context).warn(
        { event: 'retrying', where: this.#where, ...fields },
        `${this.#where}: ${message}, retrying with backoff: ${errorText(cause)}`,
      )
    }
    if (failures >= PROJECTION_STUCK_AFTER_FAILURES) {
      if (!this.#isStuck) this.#reportStuck('is blocked', report, fields)
      this.#isStuck = true
      await this.#record(report, cause, EVENT_TTL_MS).catch((error: unknown) => this.#task.failed(error))
    }
    return backoffMs(PROJECTION_BACKOFF, failures - 1, this.#context.runtime.random.next())
  }

  #reportStuck(summary: string, error: unknown, fields: Record<string, unknown> = {}): void {
    const trouble = { kind: 'stuck', where: this.#where, error, summary, fields } as const
    reportTrouble(this.#context, this.#options.onTrouble, trouble)
  }

  #recordHang(error: DureError): void {
    this.#record(error.message, error, EVENT_TTL_MS).catch((cause: unknown) => this.#task.failed(cause))
  }

  #record(error: string, cause: unknown, ttlMs: number, isRefusal = false): Promise<void> {
    const { name, version, source, target, allowTrimmed = false } = this.#options
    const stuck = {
      topic: source.name,
      atMs: this.#context.runtime.clock.wallMs(),
      error,
      errorDetails: errorDetails(cause, this.#context.runtime),
      refusedWith: isRefusal ? { allowTrimmed } : undefined,
    }
    const owner = { name, version, checkpointKey: target.checkpointKey(version) }
    return recordStuck(this.#context.store, owner, stuck, ttlMs)
  }

  #reset(): void {
    this.#failures = 0
    this.#isStuck = false
    this.#handedOver = undefined
    this.#task.restore()
  }
}
