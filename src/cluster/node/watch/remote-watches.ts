import { NODE_ID_MAX } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { ChangeBatch } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse, WatchEnvelope } from '../../wire/envelope/envelope.ts'
import type { Router } from '../routing/router.ts'
import type { WatchHub, WatchRequest } from './watch-hub.ts'
import type { Watcher, WatchOutlet } from './watcher.ts'

/**
 * How long to wait before telling a client that its watches were ended because its connection's send queue was full.
 */
const CLOGGED_MS = 500
/** Maximum watches per connection, so that a client that leaks them cannot exhaust the node's limit. */
export const CONNECTION_WATCHES_MAX = 16_384

interface Held {
  readonly hub: WatchHub
  readonly watcher: Watcher
}

/** The watches of one connection. A batch that goes to several of them is sent once. */
class Connection implements WatchOutlet {
  readonly held = new Map<number, Held>()
  readonly #endpoint: Endpoint
  readonly #router: Router

  readonly #filled: Set<Connection>
  readonly #sent: (to: Endpoint, bytes: number) => void
  /**
   * The next batch to send. It is held briefly, so that other watches that get the same batch can share one message.
   */
  #batch: ChangeBatch | undefined
  #watches: { readonly id: number; readonly sequence: number }[] = []

  constructor(
    endpoint: Endpoint,
    router: Router,
    filled: Set<Connection>,
    sent: (to: Endpoint, bytes: number) => void,
  ) {
    this.#endpoint = endpoint
    this.#router = router
    this.#filled = filled
    this.#sent = sent
  }

  changes(id: number, sequence: number, batch: ChangeBatch): void {
    if (batch !== this.#batch) {
      this.flush()
      this.#batch = batch
      this.#filled.add(this)
    }
    this.#watches.push({ id, sequence })
  }

  flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    const watches = this.#watches
    this.#batch = undefined
    this.#watches = []
    this.#sent(this.#endpoint, batch.sizeBytes)
    this.#router.changes(this.#endpoint, { type: 'changes', watches, batch })
  }

  ended(id: number, reason: ErrorResponse): void {
    this.flush()
    this.held.delete(id)
    this.#router.respond(this.#endpoint, id, reason)
  }
}

/** The watches of remote clients, by connection and request ID. */
export class RemoteWatches {
  readonly #runtime: Runtime
  readonly #router: Router
  readonly #sent: (to: Endpoint, bytes: number) => void
  readonly #connections = new Map<Endpoint, Connection>()
  /** The connections that have a batch of changes waiting to be sent by `flush`. */
  readonly #filled = new Set<Connection>()

  /** `sent` is called with the number of bytes sent to each connection. */
  constructor(runtime: Runtime, router: Router, sent: (to: Endpoint, bytes: number) => void = () => {}) {
    this.#runtime = runtime
    this.#router = router
    this.#sent = sent
  }

  /** The number of open watches on a connection. */
  countOf(endpoint: Endpoint): number {
    return this.#connections.get(endpoint)?.held.size ?? 0
  }

  open(from: Endpoint, id: number, hub: WatchHub, request: WatchRequest): void {
    const connection = this.#connections.getOrInsertComputed(
      from,
      () => new Connection(from, this.#router, this.#filled, this.#sent),
    )
    // Ignore a request for a watch that is already open: the network has duplicated it.
    if (connection.held.has(id)) return
    if (connection.held.size >= CONNECTION_WATCHES_MAX) {
      const message = `${CONNECTION_WATCHES_MAX} watches are open on this connection: close some, or open another connection`
      return this.#router.respond(from, id, errorResponse('overloaded', message, { retryable: true }))
    }
    const watcher = hub.open(connection, id, request)
    if (watcher !== undefined) connection.held.set(id, { hub, watcher })
  }

  allow(from: Endpoint, { id, allowedBytes }: WatchEnvelope): void {
    const connection = this.#connections.get(from)
    const held = connection?.held.get(id)
    if (held === undefined) return
    if (allowedBytes === 0) connection!.held.delete(id)
    held.hub.allow(held.watcher, allowedBytes)
  }

  /** Sends the pending batches. Called at the end of an iteration. */
  flush(): void {
    if (this.#filled.size === 0) return
    for (const connection of this.#filled) connection.flush()
    this.#filled.clear()
  }

  /** Ends the watches of a closed connection. */
  forget(endpoint: Endpoint): void {
    const connection = this.#connections.get(endpoint)
    if (connection === undefined) return
    this.#filled.delete(connection)
    this.#connections.delete(endpoint)
    for (const { hub, watcher } of connection.held.values()) hub.end(watcher)
  }

  /**
   * Ends the watches of a connection whose send queue is full, because changes may have been dropped. The client is
   * told after a delay. If that message is lost too, the client notices that the watch's heartbeats have stopped.
   */
  clogged(endpoint: Endpoint): void {
    const connection = this.#connections.get(endpoint)
    if (endpoint <= NODE_ID_MAX || connection === undefined || connection.held.size === 0) return
    const ids = [...connection.held.keys()]
    this.forget(endpoint)
    this.#runtime.timer(CLOGGED_MS, () => {
      const message = 'the connection could not keep up with the changes: resume from the last one received'
      const reason = errorResponse('overloaded', message, { retryable: true, retryAfterMs: CLOGGED_MS })
      for (const id of ids) this.#router.respond(endpoint, id, reason)
      this.#router.flush()
    })
  }
}
