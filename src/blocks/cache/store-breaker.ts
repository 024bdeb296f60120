import { detached } from '../../foundation/detached.ts'
import { DureError } from '../../foundation/errors.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { isTransient } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'

const PROBE_INTERVAL_MS = 500
/** A timeout takes several timers, so that responses are still read after a computation has blocked the event loop. */
const CHECKS = 4
const LANES = 64
/** The longest wait for a lane, as a multiple of the timeout. */
const QUEUE_TIMEOUTS = 10

interface BreakerOptions {
  readonly where: string
  /** What the requests do to the store, as in "cannot write to the store". */
  readonly action: string
  readonly probe: (timeoutMs: number) => Promise<unknown>
  readonly closed: AbortSignal
}

/** Bounds the wait for the store. After a failure no caller waits, until a background probe gets a response. */
export class StoreBreaker {
  isOpen = false
  #responses = 0
  /** The last request of each lane, oldest first. */
  readonly #lanes: Promise<unknown>[] = []
  readonly #context: BlockContext
  readonly #options: BreakerOptions

  constructor(context: BlockContext, options: BreakerOptions) {
    this.#context = context
    this.#options = options
  }

  /**
   * Settles like `request`, but resolves to undefined in an outage. The request is not cancelled. A store that answers
   * other requests is only busy: bypassing it would keep a cold cache from ever filling.
   */
  wait<Result>(request: Promise<Result>, timeoutMs: number): Promise<Result | undefined> {
    const { runtime } = this.#context
    return new Promise<Result | undefined>((resolve, reject) => {
      let responses = this.#responses
      let silentChecks = 0
      const check = (): void => {
        silentChecks = responses === this.#responses ? silentChecks + 1 : 0
        responses = this.#responses
        if (silentChecks < CHECKS) timer = runtime.timer(timeoutMs / CHECKS, check)
        else reject(new DureError('timeout', `no response within storeTimeoutMs (${timeoutMs} ms)`))
      }
      let timer = runtime.timer(timeoutMs / CHECKS, check)
      request
        .finally(() => timer.cancel())
        .then((result) => {
          this.#responses++
          resolve(result)
        }, reject)
      if (this.isOpen) resolve(undefined)
    }).catch((error: unknown) => this.failed(error, timeoutMs))
  }

  /**
   * Like `wait`, with few requests in flight. The store would commit a whole burst as one batch, and its silence
   * meanwhile would look like an outage. Nothing is sent while the breaker is open.
   */
  enqueue<Result>(send: () => Promise<Result>, timeoutMs: number): Promise<Result | undefined> {
    const { clock } = this.#context.runtime
    const waitMsMax = QUEUE_TIMEOUTS * timeoutMs
    const untilMs = clock.monotonicMs() + waitMsMax
    const run = async (): Promise<Result | undefined> => {
      if (!this.isOpen && clock.monotonicMs() > untilMs)
        this.failed(new DureError('overloaded', `misses have queued for over ${waitMsMax} ms`), timeoutMs)
      return this.isOpen ? undefined : this.wait(send(), timeoutMs)
    }
    // The error of the previous request goes to its own caller.
    const result = this.#lanes.length < LANES ? run() : this.#lanes.shift()!.then(run, run)
    this.#lanes.push(result)
    return result
  }

  /** Opens the breaker for an outage. Rethrows any other error, such as a missing role. */
  failed(error: unknown, timeoutMs: number): undefined {
    if (!isTransient(error)) throw error
    if (!this.isOpen) void detached(() => this.#openUntilRecovered(error, timeoutMs))
  }

  async #openUntilRecovered(err: unknown, timeoutMs: number): Promise<void> {
    const { where, action, probe, closed } = this.#options
    const log = logOf(this.#context)
    this.isOpen = true
    log.warn(
      { event: 'cache-bypassed', where, err },
      `${where}: cannot ${action} the store, so values are computed without it: ${errorText(err)}`,
    )
    // Any other error also closes the breaker, so that the next caller receives it.
    while (!closed.aborted && (await probe(timeoutMs).then(() => false, isTransient)))
      await pause(this.#context.runtime, PROBE_INTERVAL_MS, closed)
    this.isOpen = false
    if (!closed.aborted) log.warn({ event: 'recovered', where }, `${where}: the store responds again`)
  }
}
