import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import type { Outage } from '../../core/circuit-breaker.ts'
import { errorText } from '../../core/error-text.ts'
import { LONG_FAILURE_MS } from '../../core/failure-policy.ts'
import { logOf, reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import type { ClaimLoop } from '../claim/claim-loop.ts'
import type { WorkOptions } from '../job-handler.ts'
import { type QueueRef, rowKey, type StoredJob } from '../job-rows.ts'

/** Bridges the time between two calls of a cron job. Each call that finds the outage unchanged stores it again. */
const TTL_MS = 24 * 60 * 60_000
/** How long after its next retry is due a failing job stops making its worker `degraded`. Another worker may have ended the job by then. */
const LONG_FAILURE_SHOWN_MS = 5 * 60_000

/** Connects the circuit breaker of a queue's worker to its claims, its health and the store. */
export class WorkerBreaker {
  readonly #ref: QueueRef
  readonly #loop: ClaimLoop
  readonly #onTrouble: OnTrouble | undefined
  readonly #isTimed: boolean
  readonly #where: string
  readonly #key: Uint8Array
  #isStored = false
  #degradedTimer: Timer | undefined

  constructor(
    ref: QueueRef,
    loop: ClaimLoop,
    { onTrouble, retryForMs }: Pick<WorkOptions, 'onTrouble' | 'retryForMs'>,
  ) {
    this.#isTimed = retryForMs !== undefined
    this.#ref = ref
    this.#loop = loop
    this.#onTrouble = onTrouble
    this.#where = `queue ${ref.queue}`
    this.#key = rowKey(ref.queue, 'breaker')
    loop.closing.addEventListener('abort', () => this.#degradedTimer?.cancel(), { once: true })
  }

  succeeded(job: StoredJob): void {
    const { breaker, background } = this.#loop
    const wasOpen = breaker.isOpen
    breaker.succeeded(job.name)
    if (wasOpen && !breaker.isOpen) this.#closed()
    else if (this.#isLongFailure(job)) background.restore()
  }

  readonly retries = (job: StoredJob, error: unknown, delayMs: number): void => {
    if (this.#isLongFailure(job)) this.#degrade(error, Math.min(delayMs + LONG_FAILURE_SHOWN_MS, TTL_MS))
  }

  /** A job that is retried by time opens no breaker and becomes no dead letter for hours, so only health shows its outage. */
  #isLongFailure({ failedAt }: StoredJob): boolean {
    if (failedAt === undefined || !this.#isTimed || this.#loop.breaker.isOpen) return false
    return this.#ref.context.runtime.clock.wallMs() - failedAt >= LONG_FAILURE_MS
  }

  #closed(): void {
    const where = this.#where
    this.#loop.wake()
    this.#degradedTimer?.cancel()
    this.#loop.background.restore()
    const message = `${where}: the circuit breaker closed, and retries resume`
    logOf(this.#ref.context).warn({ event: 'breaker-closed', where }, message)
  }

  /** Records a failure, and returns whether it is attributed to an outage. */
  readonly failed = (job: StoredJob, error: unknown, isLast: boolean): boolean => {
    const { breaker } = this.#loop
    const wasOpen = breaker.isOpen
    const isOutage = breaker.failed(job.id, isLast, { ...job, counted: job.begun })
    if (breaker.isOpen) this.#degrade(error, breaker.outageMs)
    if (wasOpen && !breaker.isOpen) this.#closed()
    if (wasOpen || !breaker.isOpen) return isOutage
    this.#loop.wake()
    const summary = 'one job after another fails, so the circuit breaker holds back retries'
    reportTrouble(this.#ref.context, this.#onTrouble, { kind: 'resting', where: this.#where, error, summary })
    return isOutage
  }

  /**
   * Only a success closes the breaker, and none may come if the failing jobs are cancelled. No retry is held back once no
   * job has failed for `outageMs`, so the worker is then no longer reported as degraded.
   */
  #degrade(error: unknown, forMs: number): void {
    const { background, closing } = this.#loop
    background.degrade(error)
    this.#degradedTimer?.cancel()
    if (!closing.aborted)
      this.#degradedTimer = this.#ref.context.runtime.timer(forMs, () => background.restore())
  }

  /** Continues an outage that an earlier worker has stored. */
  async load(): Promise<void> {
    const { breaker, closing: signal } = this.#loop
    try {
      const { value } = await this.#ref.context.store.get(this.#key, { signal })
      this.#isStored = value !== undefined
      if (value !== undefined) breaker.resume(JSON.parse(text(value)) as Outage)
    } catch {
      // The breaker then opens by itself, and the worker's claims report a store that fails.
    }
  }

  /**
   * Stores the outage, or deletes one that has ended. A worker that runs until it is idle calls this, because otherwise
   * each such worker would charge attempts before it noticed the outage. Other workers store none, so that a deploy with a
   * fix retries at once.
   */
  async save(): Promise<void> {
    const { context } = this.#ref
    const { outage } = this.#loop.breaker
    try {
      if (outage !== undefined)
        await context.store.put(this.#key, utf8(JSON.stringify(outage)), { ttlMs: TTL_MS })
      else if (this.#isStored) await context.store.delete(this.#key)
    } catch (err) {
      const where = this.#where
      const message = `${where}: the state of the circuit breaker could not be stored for the next worker: ${errorText(err)}`
      logOf(context).warn({ event: 'close-not-idle', where, err }, message)
    }
  }
}
