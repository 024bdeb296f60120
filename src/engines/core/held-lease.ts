import { DureError } from '../../foundation/errors.ts'
import { type KeptAlive, keepAliveAge } from '../../ports/key-value/keep-alive-age.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { FencingToken, Lease } from '../../ports/key-value/lease.ts'
import { checkCallOptions } from '../../ports/key-value/validation.ts'

/** A lease in an external system, renewed until it is released or lost. */
export class HeldLease implements Lease, KeptAlive {
  /** Identifies the store that granted the lease. */
  readonly owner: unknown
  readonly id: string
  /** The lease's id in the external system. */
  readonly engineId: number
  readonly token: FencingToken
  readonly ttlMs: number
  readonly #controller = new AbortController()
  readonly #check: () => void
  readonly #renewedAtMs: () => number | undefined
  readonly #revoke: (options: CallOptions | undefined) => Promise<void>
  #release: Promise<void> | undefined

  constructor(parts: {
    readonly owner: unknown
    readonly id: string
    readonly engineId: number
    readonly token: FencingToken
    readonly ttlMs: number
    /** Checks the clock, and marks the lease as lost if it has expired. */
    readonly check: () => void
    /** When the latest acknowledged keep-alive was sent, by `performance.now()`. Undefined once the lease has ended. */
    readonly renewedAtMs: () => number | undefined
    readonly revoke: (options: CallOptions | undefined) => Promise<void>
  }) {
    this.owner = parts.owner
    this.id = parts.id
    this.engineId = parts.engineId
    this.token = parts.token
    this.ttlMs = parts.ttlMs
    this.#check = parts.check
    this.#renewedAtMs = parts.renewedAtMs
    this.#revoke = parts.revoke
  }

  /**
   * The signal that aborts when the lease is lost. Every access checks for expiry, so the signal is accurate even after
   * a process pause has delayed the timers.
   */
  get signal(): AbortSignal {
    if (!this.#controller.signal.aborted) this.#check()
    return this.#controller.signal
  }

  [keepAliveAge](): number {
    const nowMs = performance.now()
    return nowMs - (this.#renewedAtMs() ?? nowMs)
  }

  /** Aborts the holder's signal. Further calls have no effect. */
  lose(reason: string): void {
    if (this.#controller.signal.aborted) return
    this.#controller.abort(new DureError('lease-lost', `the lease ${this.id} is lost: ${reason}`))
  }

  release(options?: CallOptions): Promise<void> {
    checkCallOptions('lease.release', options)
    // Abort the signal before revoking, so that the holder stops relying on the lease before its keys are removed.
    this.lose('it was released')
    this.#release ??= this.#revoke(options).catch((error: unknown) => {
      // Revoking failed and the lease may still exist, so let the next call of `release` try again.
      this.#release = undefined
      throw error
    })
    return this.#release
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}
