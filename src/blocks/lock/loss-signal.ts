import { DureError } from '../../foundation/errors.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import type { HandlerLocks } from '../core/handler-locks.ts'

/** The abort signal of a held lock. It is created lazily, because most functions never use it. */
export class LossSignal {
  readonly #leases: readonly Lease[]
  readonly #describe: () => DureError
  readonly #handler: HandlerLocks | undefined
  #controller: AbortController | undefined
  #hasEnded = false

  /** `describe` creates the abort reason for a lock that is lost while its function runs. `handler` belongs to the handler that holds the lock. */
  constructor(leases: readonly Lease[], describe: () => DureError, handler: HandlerLocks | undefined) {
    this.#leases = leases
    this.#describe = describe
    this.#handler = handler
  }

  get signal(): AbortSignal {
    if (this.#controller !== undefined) return this.#controller.signal
    this.#controller = new AbortController()
    if (this.#hasEnded) this.#controller.abort(releasedError())
    else {
      for (const { signal } of this.#leases) signal.addEventListener('abort', this.#lose, { once: true })
      if (this.#leases.some(({ signal }) => signal.aborted)) this.#lose()
      this.#handler?.add(this.#controller)
    }
    return this.#controller.signal
  }

  /** Called when the function that ran under the lock has returned. */
  end(): void {
    this.#hasEnded = true
    if (this.#controller === undefined) return
    for (const { signal } of this.#leases) signal.removeEventListener('abort', this.#lose)
    this.#handler?.delete(this.#controller)
    this.#controller.abort(releasedError())
  }

  readonly #lose = (): void => this.#controller?.abort(this.#describe())
}

const releasedError = (): DureError =>
  new DureError('lease-lost', 'the lock was released, because the function that held it has ended')
