import type { DureError } from '../../foundation/errors.ts'
import { HandlerValue } from '../../foundation/handler-scope.ts'

/**
 * Passes a handler's default timeout on to the signals of the locks that it holds. Otherwise a call that hangs with
 * `lock.signal` would keep its lock forever.
 */
export class HandlerLocks {
  #controllers: Set<AbortController> | undefined
  #timeout: DureError | undefined
  #hasAborted = false

  /** The timeout, if it has aborted a signal that the handler had read. The handler may then have stopped early. */
  get seenTimeout(): DureError | undefined {
    return this.#hasAborted ? this.#timeout : undefined
  }

  /** Called when the handler first reads the signal of a lock that it holds. */
  add(controller: AbortController): void {
    this.#controllers ??= new Set()
    this.#controllers.add(controller)
    if (this.#timeout !== undefined) this.abort(this.#timeout)
  }

  delete(controller: AbortController): void {
    this.#controllers?.delete(controller)
  }

  abort(timeout: DureError): void {
    this.#timeout = timeout
    for (const controller of this.#controllers ?? []) {
      this.#hasAborted = true
      controller.abort(timeout)
    }
  }
}

/** The locks of the handler inside which the current code runs. */
export const handlerLocks = new HandlerValue<HandlerLocks>()
