import { Dure } from '../../app/dure.ts'
import { monitorOf } from '../../blocks/core/monitor.ts'
import { internal } from '../../foundation/internal.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { blockLogger } from '../log/block-logger.ts'
import type { Log } from '../log/log.ts'

/**
 * The `Dure` clients with which a node serves the HTTP API for queues, topics and the other building blocks: one for
 * the node's own store, and one for each restricted user's store.
 */
export class NodeClients {
  readonly #log: Log
  readonly #nodeStore: KeyValueStore
  readonly #clients = new Map<KeyValueStore, Dure>()

  constructor({ store, log }: { readonly store: KeyValueStore; readonly log: Log }) {
    this.#nodeStore = store
    this.#log = log
  }

  /** Returns the client for a store, creating it on first use. */
  of(store: KeyValueStore): Dure {
    const dure = this.#clients.get(store) ?? new Dure(store, undefined, { logger: blockLogger(this.#log) })
    this.#clients.set(store, dure)
    return dure
  }

  /** Closes the client of a store, if it has one. A failure is logged. */
  async release(store: KeyValueStore, timeoutMs: number): Promise<void> {
    const dure = this.#clients.get(store)
    if (dure === undefined) return
    this.#clients.delete(store)
    // Closing a client also closes its store, and the node still needs its own store after the HTTP server has stopped.
    // So for that store, close only the client's workers.
    const closables = store === this.#nodeStore ? [...monitorOf(dure[internal].context).closables] : [dure]
    await Promise.all(closables.map((each) => each.close({ timeoutMs }))).catch((error: unknown) =>
      this.#log.warn('api-client-not-closed', { error }),
    )
  }

  async close(timeoutMs: number): Promise<void> {
    await Promise.all([...this.#clients.keys()].map((store) => this.release(store, timeoutMs)))
  }
}
