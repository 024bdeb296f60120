import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, backoffTimers, pause, unlessAborted } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { isTransient } from '../core/classify-error.ts'
import { closable } from '../core/graceful-close.ts'
import { encodeInstance, type Instance, instanceKey } from './service-rows.ts'

/** The time for every caller's watch to report that an instance has left, and for the last requests to arrive. */
const PROPAGATION_MS = 1_000

/**
 * Keeps one instance in the service registry. Its row is attached to the lease of the process, and is written again
 * after the lease was lost.
 */
export class Registration {
  readonly #service: string
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #key: Uint8Array
  readonly #value: Uint8Array
  readonly #closing = new AbortController()
  readonly #registered = withResolvers<void>()
  readonly #ended: Promise<void>

  constructor(context: BlockContext, session: ClaimSession, service: string, instance: Instance) {
    this.#service = service
    this.#context = context
    this.#session = session
    this.#key = instanceKey(service, instance.id)
    this.#value = encodeInstance(instance)
    this.#ended = this.#run(service)
  }

  /**
   * Resolves once callers can find the instance. Disposing the result, or closing the client, deregisters it. Rejects
   * after a permanent error, which ends the registration.
   */
  async whenRegistered(): Promise<AsyncDisposable> {
    await this.#registered.promise
    const released = new AbortController()
    const { signal } = released
    return closable(this.#context, `service ${this.#service}`, {
      stop: () => Promise.race([this.#deregister(signal), untilAborted([signal])]),
      release: (reason) => released.abort(reason),
    })
  }

  /** Resolves once callers have stopped sending. The server must still respond to the requests that it has received. */
  async #deregister(released: AbortSignal): Promise<void> {
    this.#closing.abort(new DureError('closed', 'the instance was deregistered'))
    await this.#ended
    await this.#session.removeLeasedRows(() => this.#context.store.delete(this.#key))
    // A stopped test clock would never end this wait.
    await pause(backoffTimers(this.#context.runtime), PROPAGATION_MS, released)
  }

  async #run(name: string): Promise<void> {
    const { signal } = this.#closing
    const worker = { kind: 'service', name } as const
    const task = new BackgroundTask(this.#context, { where: `service ${name}`, action: 'register', worker })
    let wasRegistered = false
    await task.loop(signal, async () => {
      try {
        const lost = await this.#write()
        if (lost === undefined) return
        wasRegistered = true
        task.succeeded()
        this.#registered.resolve()
        await untilAborted([lost, signal])
      } catch (error) {
        if (!wasRegistered && !isTransient(error)) {
          this.#registered.reject(error)
          this.#closing.abort(error)
        }
        throw error
      }
    })
  }

  /**
   * Writes the instance's row to the service registry. Returns a signal that aborts when the row's lease is lost, or
   * undefined if the write must be retried.
   */
  async #write(): Promise<AbortSignal | undefined> {
    const session = await unlessAborted(this.#session.open(), this.#closing.signal)
    const { lease, fencingRow } = session
    try {
      const result = await this.#context.store.commit({
        comparisons: [fencingRow],
        operations: [{ kind: 'put', key: this.#key, value: this.#value, lease }],
      })
      if (result.committed) return lease.signal
      await this.#session.recoverFromMismatch(session, result.found[0])
    } catch (error) {
      // The write may still commit. Fence off the session's in-flight writes, so that this one cannot commit after the
      // instance has been deregistered.
      if (error instanceof DureError && error.outcome === 'unknown') await this.#session.fence(session)
      throw error
    }
    return undefined
  }
}

/** Resolves when any of the signals aborts. */
function untilAborted(signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      for (const signal of signals) signal.removeEventListener('abort', end)
      resolve()
    }
    for (const signal of signals) signal.addEventListener('abort', end)
    if (signals.some(({ aborted }) => aborted)) end()
  })
}
