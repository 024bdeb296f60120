import { DureError } from '../../../foundation/errors.ts'
import type { LeaseId } from '../../../foundation/ids.ts'
import { type KeptAlive, keepAliveAge } from '../../../ports/key-value/keep-alive-age.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { FencingToken, Lease } from '../../../ports/key-value/lease.ts'
import { checkCallOptions } from '../../../ports/key-value/validation.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Client } from '../client.ts'
import type { RunCall } from '../run-call.ts'
import { leaseString } from './lease-string.ts'
import { aliveUntil, type GrantedLease, leaseDoubtful, type RenewedLease } from './renewed-lease.ts'

const RELEASE_TIMEOUT_MS = 5_000

/** Implements the key-value store's `Lease` interface for a lease that the client's `LeaseRenewer` keeps alive. */
export class ClientLease implements Lease, KeptAlive {
  readonly id: string
  readonly token: FencingToken
  readonly ttlMs: number
  readonly #runtime: Runtime
  readonly #client: Client
  readonly #run: RunCall
  readonly #renewed: RenewedLease
  readonly #onOver: () => void
  /** Created on first use of the signal, to save memory in a program that holds many leases. */
  #controller: AbortController | undefined
  /** Why the lease ended. */
  #reason: DureError | undefined
  #released: Promise<void> | undefined
  #stopListening: () => void = () => {}

  constructor(runtime: Runtime, client: Client, run: RunCall, granted: GrantedLease, onOver: () => void) {
    this.id = leaseString(granted.id)
    this.token = granted.token
    this.ttlMs = granted.ttlMs
    this.#runtime = runtime
    this.#client = client
    this.#run = run
    this.#onOver = onOver
    this.#renewed = client.renewer.keep(granted, (reason) => this.#over(reason))
  }

  get signal(): AbortSignal {
    this.#checkExpiry()
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#reason !== undefined) this.#controller.abort(this.#reason)
    }
    return this.#controller.signal
  }

  [keepAliveAge](): number {
    return aliveUntil(this.#runtime.clock.monotonicMs(), this.ttlMs) - this.#renewed.aliveUntilMs
  }

  /** The lease id for a put command. Throws `lease-lost` if the lease is known to have ended. */
  checkedId(): LeaseId {
    this.#checkExpiry()
    if (this.#reason !== undefined) throw this.#reason
    return this.#renewed.id
  }

  /** Releases the lease when the signal aborts. */
  releaseWith(signal: AbortSignal | undefined): void {
    if (signal === undefined) return
    const release = (): void => void this.release().catch(() => undefined)
    if (signal.aborted) return release()
    signal.addEventListener('abort', release, { once: true })
    this.#stopListening = () => signal.removeEventListener('abort', release)
  }

  release(options: CallOptions = {}): Promise<void> {
    checkCallOptions('lease.release', options)
    if (this.#released !== undefined) return this.#released
    const releasing = this.#release(options)
    this.#released = releasing
    releasing.catch(() => {
      // The release failed. Forget its promise, so that the next call to release the lease tries again.
      if (this.#released === releasing) this.#released = undefined
    })
    return releasing
  }

  /** Best-effort release when the store closes. A lease that cannot be released expires. */
  giveUp(timeoutMs: number): void {
    this.#released = this.#release({ timeoutMs: Math.max(1, timeoutMs) }).catch(() => undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  async #release({ timeoutMs = RELEASE_TIMEOUT_MS, signal }: CallOptions): Promise<void> {
    const { id } = this.#renewed
    this.#over(new DureError('lease-lost', `the lease ${id} was released`))
    await this.#run<boolean>({ timeoutMs, ...(signal && { signal }) }, true, (leftMs, done) =>
      this.#client.leases.end(id, leftMs, done),
    )
  }

  /**
   * Marks the lease as lost if it may have expired. It reads the clock instead of relying on a timer, because after a
   * process pause, application code may run before the timers fire.
   */
  #checkExpiry(): void {
    const { id, ttlMs, aliveUntilMs } = this.#renewed
    if (this.#reason === undefined && this.#runtime.clock.monotonicMs() >= aliveUntilMs) {
      this.#over(leaseDoubtful(id, ttlMs))
    }
  }

  #over(reason: DureError): void {
    if (this.#reason !== undefined) return
    this.#reason = reason
    this.#client.renewer.drop(this.#renewed)
    this.#stopListening()
    this.#onOver()
    this.#controller?.abort(reason)
  }
}
