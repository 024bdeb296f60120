import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CircuitBreaker, Outage } from '../../core/circuit-breaker.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { type QueueRef, rowKey } from '../job-rows.ts'

/** Bridges the time between two calls of a cron job. Each call that finds the outage unchanged stores it again. */
const TTL_MS = 24 * 60 * 60_000

/**
 * Passes an open circuit breaker from a worker that runs until it is idle to the next worker. Otherwise each short-lived
 * worker would charge attempts before it noticed the outage. Other workers store nothing, so that a deploy with a fix
 * retries at once.
 */
export class StoredOutage {
  readonly #ref: QueueRef
  readonly #breaker: CircuitBreaker
  readonly #key: Uint8Array
  #isStored = false

  constructor(ref: QueueRef, breaker: CircuitBreaker) {
    this.#ref = ref
    this.#breaker = breaker
    this.#key = rowKey(ref.queue, 'breaker')
  }

  async load(signal: AbortSignal): Promise<void> {
    try {
      const { value } = await this.#ref.context.store.get(this.#key, { signal })
      this.#isStored = value !== undefined
      if (value !== undefined) this.#breaker.resume(JSON.parse(text(value)) as Outage)
    } catch {
      // The breaker then opens by itself, and the worker's claims report a store that fails.
    }
  }

  /** Stores the outage, or deletes one that has ended. */
  async save(): Promise<void> {
    const { context, queue } = this.#ref
    const { outage } = this.#breaker
    try {
      if (outage !== undefined)
        await context.store.put(this.#key, utf8(JSON.stringify(outage)), { ttlMs: TTL_MS })
      else if (this.#isStored) await context.store.delete(this.#key)
    } catch (err) {
      const where = `queue ${queue}`
      const message = `${where}: the state of the circuit breaker could not be stored for the next worker: ${errorText(err)}`
      logOf(context).warn({ event: 'close-not-idle', where, err }, message)
    }
  }
}
