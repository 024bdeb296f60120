import { DureError } from '../../foundation/errors.ts'
import { type BlockContext, pause } from './block-context.ts'
import { logOf } from './monitor.ts'

/** A handler that is still running this long after its abort signal fired is logged as ignoring the signal. */
const IGNORED_SIGNAL_MS = 5_000
/** How long an interrupted handler that has not returned keeps its concurrency slots, by default. */
export const DEFAULT_GRACE_MS = 30_000

/** Whether the application has read a handler's signal. Dure's own reads do not count. */
export interface SignalUse {
  isRead: boolean
}

/**
 * One call of a handler, which can be interrupted by a timeout, a cancellation or a shutdown. JavaScript cannot stop a
 * running function, so an interruption only aborts the handler's signal and stops awaiting its result. The worker then
 * releases its claim on the job or event, so the store rejects later writes that require that claim.
 */
export class HandlerRun {
  /** The jobs of a batch share this, because the signal of any of them can stop their handler. */
  signalUse: SignalUse = { isRead: false }
  /** Set by `JobRecovery`. See `acceptsReturnAfterAbort`. */
  hasDelayedRecovery = false
  readonly #context: BlockContext
  readonly #where: string
  readonly #claimSignal: AbortSignal
  #controller: AbortController | undefined
  #interruption: { readonly reason: DureError } | undefined
  #reject: ((reason: unknown) => void) | undefined
  #timer: { cancel(): void } | undefined
  #hasEnded = false
  /** The value of `hasSeenLoss` when the handler ended. */
  #hadSeenLoss: boolean | undefined
  #onEnd: (() => void) | undefined
  readonly #onClaimLost = (): void => this.#controller?.abort(this.#claimSignal.reason)

  /**
   * `claimSignal` fires when this process may have lost its claim on the work. That aborts the handler's signal, but
   * `run` keeps waiting for the handler, unlike after `interrupt`.
   */
  constructor(context: BlockContext, where: string, claimSignal: AbortSignal) {
    this.#context = context
    this.#where = where
    this.#claimSignal = claimSignal
  }

  /** The handler's signal. It is created on demand, because most handlers never read it. */
  get signal(): AbortSignal {
    if (this.#controller !== undefined) return this.#controller.signal
    this.#controller = new AbortController()
    if (this.#interruption !== undefined) this.#controller.abort(this.#interruption.reason)
    else if (this.#claimSignal.aborted) this.#onClaimLost()
    else if (!this.#hasEnded) this.#claimSignal.addEventListener('abort', this.#onClaimLost)
    return this.#controller.signal
  }

  /** Whether the handler has seen its signal abort for a lost claim. If it returns, it may have stopped early. */
  get hasSeenLoss(): boolean {
    return this.#hadSeenLoss ?? (this.signalUse.isRead && this.#claimSignal.aborted)
  }

  /** The reason for which the handler was interrupted, if it was. */
  get interruption(): DureError | undefined {
    return this.#interruption?.reason
  }

  /** Settles like the handler, or rejects with the reason of an interruption, whichever comes first. */
  run<Result>(handler: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#interruption !== undefined) return reject(this.#interruption.reason)
      this.#reject = reject
      handler().then(
        (result) => resolve(this.#end(result)),
        (error: unknown) => reject(this.#end(error)),
      )
    })
  }

  /** Interrupts the handler with a `timeout` error unless it ends within `timeoutMs`. */
  startTimeout(timeoutMs: number | undefined): void {
    if (timeoutMs === undefined || this.#interruption !== undefined) return
    const message = `the handler did not finish within its timeoutMs of ${timeoutMs} ms`
    this.#timer = this.#context.runtime.timer(timeoutMs, () =>
      this.interrupt(new DureError('timeout', message, { outcome: 'unknown' })),
    )
  }

  /**
   * Aborts the handler's signal and makes `run` reject with `reason`. Has no effect once the handler has ended or was
   * interrupted.
   */
  interrupt(reason: DureError): void {
    if (this.#hasEnded || this.#interruption !== undefined) return
    this.#interruption = { reason }
    this.#timer?.cancel()
    this.#claimSignal.removeEventListener('abort', this.#onClaimLost)
    this.#reject?.(reason)
    // Start a timer that logs if the handler keeps running despite its abort signal. Skip this during shutdown, because
    // the timer would keep the process alive.
    if (this.#reject !== undefined && reason.code !== 'closed')
      this.#timer = this.#context.runtime.timer(IGNORED_SIGNAL_MS, () => this.#logOverrun())
    this.#controller?.abort(reason)
  }

  /** Whether the handler was called and has not returned. This can be true after an interruption has settled `run`. */
  get isRunning(): boolean {
    return this.#reject !== undefined && !this.#hasEnded
  }

  /** Resolves when the handler has returned, the claim is lost, or `graceMs` has passed. Call it at most once. */
  async stopped(graceMs = DEFAULT_GRACE_MS): Promise<void> {
    if (!this.isRunning || this.#claimSignal.aborted) return
    const ended = new AbortController()
    this.#onEnd = () => ended.abort()
    this.#claimSignal.addEventListener('abort', this.#onEnd)
    await pause(this.#context.runtime, graceMs, ended.signal)
    this.#claimSignal.removeEventListener('abort', this.#onEnd)
  }

  #end<Value>(value: Value): Value {
    this.#hadSeenLoss = this.hasSeenLoss
    this.#hasEnded = true
    this.#onEnd?.()
    this.#timer?.cancel()
    if (this.#controller !== undefined) this.#claimSignal.removeEventListener('abort', this.#onClaimLost)
    return value
  }

  #logOverrun(): void {
    if (this.#claimSignal.aborted) return
    const where = this.#where
    logOf(this.#context).warn(
      { event: 'handler-overrun', where },
      `${where}: a handler is still running ${IGNORED_SIGNAL_MS / 1_000} s after its timeout or cancellation, and will overlap with other work once its grace period ends: pass its signal to the calls that it awaits`,
    )
  }
}
