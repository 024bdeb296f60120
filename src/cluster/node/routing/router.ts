import { type GroupId, NODE_ID_MAX, type NodeId } from '../../../foundation/ids.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import { type Endpoint, endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import { isWriteRequest } from '../../client/is-write-request.ts'
import type { ChangesEnvelope } from '../../wire/envelope/change-batch.ts'
import type { CoalescedHeartbeatEnvelope } from '../../wire/envelope/coalesced-heartbeat.ts'
import type { Envelope, Request, Response } from '../../wire/envelope/envelope.ts'
import { EnvelopeWriter } from '../../wire/envelope/envelope-writer.ts'
import type { OpenRequest, OpenRequests } from './open-requests.ts'

/**
 * When an endpoint's outgoing buffer reaches this size, it is sent without waiting for the event-loop iteration to end.
 * A message is handled only once it is complete, so a larger one would look like silence on a slow path.
 */
const MESSAGE_BYTES_MAX = 128 << 10

interface Outbox {
  readonly to: Endpoint
  readonly writer: EnvelopeWriter
  /** The forwarded requests in this message, which fail immediately if it cannot be sent. */
  forwards: number[]
  /** Whether this outbox is queued to be sent at the end of the current event-loop iteration. */
  isFilled: boolean
}

/**
 * Sends a node's outgoing envelopes (requests, responses and Raft messages). Those for the same endpoint are batched
 * into one network message per event-loop iteration. Also tracks the requests that were forwarded to a leader.
 */
export class Router {
  readonly #runtime: Runtime
  readonly #open: OpenRequests
  readonly #clogged: (to: Endpoint) => void
  readonly #outboxes = new Map<Endpoint, Outbox>()
  /** The outgoing buffers that were written to in this event-loop iteration, in the order of their first write. */
  #filled: Outbox[] = []
  readonly #forwarded = new Map<number, { readonly to: Endpoint; readonly open: OpenRequest }>()
  #lastForward: number

  /** `clogged` is called when an endpoint's send buffer is full and a message is dropped. */
  constructor(runtime: Runtime, open: OpenRequests, clogged: (to: Endpoint) => void = () => {}) {
    this.#runtime = runtime
    this.#open = open
    this.#clogged = clogged
    // Start the ids of forwarded requests at a random number, so that a leader does not mistake a request for a
    // duplicate of one from before this node restarted.
    this.#lastForward = runtime.random.integer(1, 0xffff_ffff)
  }

  raft(group: GroupId, message: Message): void {
    this.#add(endpoint(message.to), { type: 'raft', group, message })
  }

  sendHeartbeat(to: NodeId, envelope: CoalescedHeartbeatEnvelope): void {
    this.#add(endpoint(to), envelope)
  }

  respond(to: Endpoint, id: number, response: Response): void {
    this.#add(to, { type: 'response', id, response })
  }

  changes(to: Endpoint, changes: ChangesEnvelope): void {
    this.#add(to, changes)
  }

  /** Forwards a request to another node, usually the leader: one hop, with the remaining timeout and no retry. */
  forward(to: NodeId, group: GroupId, request: Request, timeoutMs: number, open: OpenRequest): void {
    const id = ++this.#lastForward
    this.#forwarded.set(id, { to: endpoint(to), open })
    if (isWriteRequest(request)) open.outcomeOnTimeout = 'unknown'
    const envelope = {
      type: 'request',
      id,
      group,
      timeoutMs,
      hops: 1,
      clientFormat: open.clientFormat,
      request,
    } as const
    const outbox = this.#add(endpoint(to), open.caller ? { ...envelope, caller: open.caller } : envelope)
    outbox.forwards.push(id)
  }

  /** Handles the response to a forwarded request. It is accepted only from the node that was asked. */
  onResponse(from: Endpoint, id: number, response: Response): void {
    const forwarded = this.#forwarded.get(id)
    if (forwarded?.to !== from) return
    this.#forwarded.delete(id)
    this.#open.finish(forwarded.open, response)
  }

  /** Ends the requests that were forwarded to a disconnected node, so that clients retry without waiting for a timeout. */
  abandonForwards(node: Endpoint): void {
    const message = `the request was forwarded to node ${node}, which closed the connection before it responded: try again`
    // Iterate over a copy of the map, because a reply may forward another request.
    for (const [id, { to, open }] of [...this.#forwarded]) {
      if (to !== node) continue
      this.onResponse(
        to,
        id,
        errorResponse('unavailable', message, { outcome: open.outcomeOnTimeout, retryable: true }),
      )
    }
  }

  /** Discards the outbox of a client whose connection has closed. */
  forget(to: Endpoint): void {
    const outbox = this.#outboxes.get(to)
    if (outbox === undefined) return
    this.#outboxes.delete(to)
    outbox.isFilled = false
  }

  flush(): void {
    for (let i = 0; i < this.#filled.length; i++) {
      const outbox = this.#filled[i]!
      if (!outbox.isFilled) continue
      // Clear the flag before sending: a failed send produces error responses, which may refill an outbox and must be
      // able to queue it again.
      outbox.isFilled = false
      this.#send(outbox)
    }
    if (this.#filled.length > 0) this.#filled = []
    this.#dropExpiredForwards()
  }

  #add(to: Endpoint, envelope: Envelope): Outbox {
    let outbox = this.#outboxes.get(to)
    if (outbox === undefined) {
      outbox = { to, writer: new EnvelopeWriter(), forwards: [], isFilled: false }
      this.#outboxes.set(to, outbox)
    }
    if (outbox.writer.sizeBytes >= MESSAGE_BYTES_MAX) this.#send(outbox)
    outbox.writer.add(envelope)
    if (!outbox.isFilled) {
      outbox.isFilled = true
      this.#filled.push(outbox)
    }
    return outbox
  }

  #send(outbox: Outbox): void {
    if (outbox.writer.isEmpty) return
    const outcome = this.#runtime.network.send(outbox.to, outbox.writer.take())
    // A response to a client that has already disconnected recreates the client's outbox. Drop it so it does not leak.
    if (outcome === 'unreachable' && outbox.to > NODE_ID_MAX) this.forget(outbox.to)
    if (outcome === 'full') this.#clogged(outbox.to)
    const { forwards } = outbox
    if (forwards.length === 0) return
    outbox.forwards = []
    if (outcome === 'accepted') return
    for (const id of forwards) {
      const message = `cannot forward the request to node ${outbox.to}, which is ${outcome} from here: nothing was changed; try again`
      this.onResponse(
        outbox.to,
        id,
        errorResponse('unavailable', message, { retryable: true, leader: outbox.to }),
      )
    }
  }

  /** Forgets the forwarded requests that have timed out without a response. */
  #dropExpiredForwards(): void {
    if (this.#forwarded.size <= 2 * this.#open.size + 64) return
    const nowMs = this.#runtime.clock.monotonicMs()
    for (const [id, { open }] of this.#forwarded) {
      if (open.deadlineMs < nowMs) this.#forwarded.delete(id)
    }
  }
}
