import type { GroupId } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ChangesEnvelope } from '../../wire/envelope/change-batch.ts'
import type { Envelope, ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import { EnvelopeWriter } from '../../wire/envelope/envelope-writer.ts'
import { errorResponse } from '../error-response.ts'
import { FIRST_GROUP } from '../group-suffix.ts'
import type { OpenWatch, WatchReceiver } from '../transport.ts'

type WatchRequest = Extract<Request, { kind: 'watch' }>

interface RemoteWatch {
  readonly group: GroupId
  readonly endpoint: Endpoint
  readonly received: WatchReceiver
  readonly ended: (reason: ErrorResponse) => void
  /** Called when the node fails to serve the watch, so that the next watch is opened on another node. */
  readonly failed: (endpoint: Endpoint) => void
}

export interface RemoteWatchesDependencies {
  readonly runtime: Runtime
  /** Allocates an id from the same sequence that requests use. */
  readonly nextId: () => number
  readonly whyUnreachable: (endpoint: Endpoint) => ErrorResponse
}

/**
 * The open watches of a client, each served by one node. Watch requests made to a node during the same event-loop
 * iteration are batched into one message.
 */
export class RemoteWatches {
  readonly #dependencies: RemoteWatchesDependencies
  readonly #open = new Map<number, RemoteWatch>()
  readonly #outgoing = new Map<Endpoint, EnvelopeWriter>()
  #isFlushing = false

  constructor(dependencies: RemoteWatchesDependencies) {
    this.#dependencies = dependencies
  }

  /** The nodes that have an open watch or an unsent message. */
  get endpoints(): Iterable<Endpoint> {
    return [...[...this.#open.values()].map(({ endpoint }) => endpoint), ...this.#outgoing.keys()]
  }

  open({ request, ...watch }: RemoteWatch & { readonly request: WatchRequest }): OpenWatch {
    const { group, endpoint, failed } = watch
    const id = this.#dependencies.nextId()
    this.#open.set(id, watch)
    this.#send(endpoint, { type: 'request', id, group, timeoutMs: 0, hops: 0, request })
    return {
      allow: (allowedBytes) => {
        if (this.#open.has(id)) this.#send(endpoint, { type: 'watch', group, id, allowedBytes })
      },
      end: (isSilent = false) => {
        if (!this.#open.delete(id)) return
        if (isSilent) failed(endpoint)
        this.#send(endpoint, { type: 'watch', group, id, allowedBytes: 0 })
      },
    }
  }

  changes(from: Endpoint, { watches, batch }: ChangesEnvelope): void {
    for (const { id, sequence } of watches) {
      const watch = this.#open.get(id)
      if (watch?.endpoint === from) watch.received(sequence, batch)
      // The node sent a message for a watch that is already closed, so it missed the close request; send it again. The
      // group does not matter, because the node identifies watches by id alone.
      else this.#send(from, { type: 'watch', group: FIRST_GROUP, id, allowedBytes: 0 })
    }
  }

  /** Handles a node's response to a watch request. Returns false if the id does not belong to an open watch. */
  onResponse(from: Endpoint, id: number, response: Response): boolean {
    const watch = this.#open.get(id)
    if (watch?.endpoint !== from) return false
    this.#open.delete(id)
    const reason = response.status === 'error' ? response : unexpected(response)
    if (reason.retryable) watch.failed(from)
    watch.ended(reason)
    return true
  }

  disconnected(endpoint: Endpoint): void {
    const reason = 'the connection to the node was lost'
    this.#endAt(endpoint, errorResponse('unavailable', reason, { retryable: true }))
  }

  close(): void {
    const watches = [...this.#open.values()]
    this.#open.clear()
    for (const { ended } of watches) ended(errorResponse('closed', 'the client was closed'))
  }

  #endAt(endpoint: Endpoint, reason: ErrorResponse): void {
    const told = new Set<GroupId>()
    for (const [id, watch] of this.#open) {
      if (watch.endpoint !== endpoint) continue
      // Report the node's failure only once per Raft group. Each report makes the group switch to the next node, so a
      // second report would skip a node.
      if (!told.has(watch.group)) watch.failed(endpoint)
      told.add(watch.group)
      this.#open.delete(id)
      watch.ended(reason)
    }
  }

  #send(endpoint: Endpoint, envelope: Envelope): void {
    let writer = this.#outgoing.get(endpoint)
    if (writer === undefined) this.#outgoing.set(endpoint, (writer = new EnvelopeWriter()))
    writer.add(envelope)
    if (this.#isFlushing) return
    this.#isFlushing = true
    this.#dependencies.runtime.soon(() => this.#flush())
  }

  #flush(): void {
    this.#isFlushing = false
    const outgoing = [...this.#outgoing]
    this.#outgoing.clear()
    for (const [endpoint, writer] of outgoing) {
      const outcome = this.#dependencies.runtime.network.send(endpoint, writer.take())
      if (outcome === 'unreachable') this.#endAt(endpoint, this.#dependencies.whyUnreachable(endpoint))
      if (outcome === 'full') {
        const message = 'the send buffer of the connection is full: slow down'
        this.#endAt(endpoint, errorResponse('overloaded', message, { retryable: true }))
      }
    }
  }
}

const unexpected = ({ status }: Response): ErrorResponse =>
  errorResponse(
    'protocol',
    `unexpected response '${status}' to a watch: check that the client and the node run compatible versions of Dure`,
  )
