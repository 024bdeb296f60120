import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../call-options.ts'
import type { FencingToken, Lease } from '../lease.ts'
import { checkCallOptions } from '../validation.ts'
import type { ModelLease, ReferenceModel } from './reference-model.ts'

/** The client side of a lease in the reference model. It renews the lease three times per time to live. */
export class ReferenceLease implements Lease {
  readonly id: string
  readonly token: FencingToken
  readonly ttlMs: number
  readonly signal: AbortSignal
  readonly #model: ReferenceModel
  readonly #controller = new AbortController()
  #timer: { cancel(): void } | undefined
  /** Time of the grant or of the latest renewal. */
  #renewedMs: number

  constructor(model: ReferenceModel, { id, token, ttlMs }: ModelLease, signal: AbortSignal | undefined) {
    this.#model = model
    this.id = id
    this.token = token
    this.ttlMs = ttlMs
    this.signal = this.#controller.signal
    this.#renewedMs = model.clock.nowMs()
    const release = () => this.#release('its signal was aborted')
    signal?.addEventListener('abort', release, { once: true })
    this.signal.addEventListener('abort', () => signal?.removeEventListener('abort', release))
    if (signal?.aborted) release()
    else this.#scheduleRenewal()
  }

  async release(options?: CallOptions): Promise<void> {
    checkCallOptions('lease.release', options)
    await undefined
    this.#release('it was released')
    await undefined
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }

  /** Simulates a disconnected holder: renewals stop, and the signal aborts as soon as the lease may have expired. */
  abandon(): void {
    this.#timer?.cancel()
    const { clock } = this.#model
    const leftMs = this.#renewedMs + this.ttlMs - clock.nowMs()
    this.#timer = clock.timer(leftMs, () => this.#lost('no keep-alive reached the store'))
  }

  /**
   * Keeps the lease alive indefinitely without renewal timers, so that a virtual clock can skip idle time. If the lease
   * has already expired, aborts its signal instead.
   */
  pin(): void {
    this.#timer?.cancel()
    if (!this.signal.aborted && !this.#model.renew(this.id, Number.POSITIVE_INFINITY))
      this.#lost('it expired')
  }

  /**
   * Stops keeping a pinned lease alive, so that it expires one TTL from now. `hasEnded` is true if the holder's process
   * has crashed, and false if it is only paused. Only a crash aborts the lease's signal here.
   */
  unpin(hasEnded: boolean): void {
    this.#model.renew(this.id)
    this.#renewedMs = this.#model.clock.nowMs()
    if (hasEnded) this.#lost('its process has crashed')
  }

  /** Aborts the signal of an unpinned lease if its holder, which is `aheadMs` ahead of the model's clock, has seen it expire. */
  checkExpiry(aheadMs: number): void {
    if (this.#model.clock.nowMs() + aheadMs >= this.#renewedMs + this.ttlMs)
      this.#lost('no keep-alive was sent')
  }

  #scheduleRenewal(): void {
    this.#timer = this.#model.clock.timer(this.ttlMs / 3, () => {
      if (!this.#model.renew(this.id)) return this.#lost('it expired')
      this.#renewedMs = this.#model.clock.nowMs()
      this.#scheduleRenewal()
    })
  }

  #release(why: string): void {
    if (this.signal.aborted) return
    this.#model.revoke(this.id)
    this.#lost(why)
  }

  #lost(why: string): void {
    this.#timer?.cancel()
    this.#controller.abort(new DureError('lease-lost', `the lease ${this.id} has ended: ${why}`))
  }
}
