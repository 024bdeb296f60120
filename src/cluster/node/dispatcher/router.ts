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
import type { OpenRequest, OpenRequests } from '../group/requests/open-requests.ts'

/** A turn's envelopes for one endpoint leave before they grow beyond this. */
const MESSAGE_BYTES_MAX = 1 << 20

interface Outbox {
  readonly to: Endpoint
  readonly writer: EnvelopeWriter
  /** Requests in this message that must be answered at once if it cannot leave. */
  forwards: number[]
  /** It waits for the end of the turn. */
  isFilled: boolean
}

/**
 * Where envelopes go. Gathers all envelopes of a turn for one endpoint into one message, and remembers the requests that
 * were passed on to a leader.
 */
export class Router {
  readonly #runtime: Runtime
  readonly #open: OpenRequests
  readonly #clogged: (to: Endpoint) => void
  readonly #outboxes = new Map<Endpoint, Outbox>()
  /** Of this turn, in the order in which they got their first envelope. */
  #filled: Outbox[] = []
  readonly #forwarded = new Map<number, { readonly to: Endpoint; readonly open: OpenRequest }>()
  #lastForward: number

  /** `clogged` hears of an endpoint that could not take a message: what was in it is lost. */
  constructor(runtime: Runtime, open: OpenRequests, clogged: (to: Endpoint) => void = () => {}) {
    this.#runtime = runtime
    this.#open = open
    this.#clogged = clogged
    // Somewhere else in every life of this process: a leader must not take a request for a copy of an earlier life's.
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

  /** Asks another node, mostly the leader for somebody else: one hop, with what is left of its time, without retry. */
  forward(to: NodeId, group: GroupId, request: Request, timeoutMs: number, open: OpenRequest): void {
    const id = ++this.#lastForward
    this.#forwarded.set(id, { to: endpoint(to), open })
    if (isWriteRequest(request)) open.outcomeOnTimeout = 'unknown'
    const envelope = { type: 'request', id, group, timeoutMs, hops: 1, request } as const
    const outbox = this.#add(endpoint(to), open.caller ? { ...envelope, caller: open.caller } : envelope)
    outbox.forwards.push(id)
  }

  /** The answer to a request that was passed on; only the node that was asked can give it. */
  onResponse(from: Endpoint, id: number, response: Response): void {
    const forwarded = this.#forwarded.get(id)
    if (forwarded?.to !== from) return
    this.#forwarded.delete(id)
    this.#open.finish(forwarded.open, response)
  }

  /** A client's connection is gone: nothing more can be said to it. */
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
      // Taken out first: what cannot leave is answered, perhaps to one that had its message already.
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
    // A client that is gone, and was answered afterwards, leaves nothing behind.
    if (outcome === 'unreachable' && outbox.to > NODE_ID_MAX) this.forget(outbox.to)
    if (outcome === 'full') this.#clogged(outbox.to)
    const { forwards } = outbox
    if (forwards.length === 0) return
    outbox.forwards = []
    if (outcome === 'accepted') return
    for (const id of forwards) {
      const message = `node ${outbox.to} was asked but is ${outcome} from here: nothing was changed; try again`
      this.onResponse(
        outbox.to,
        id,
        errorResponse('unavailable', message, { retryable: true, leader: outbox.to }),
      )
    }
  }

  /** A forward whose request was answered by its deadline needs no entry any more. */
  #dropExpiredForwards(): void {
    if (this.#forwarded.size <= 2 * this.#open.size + 64) return
    const nowMs = this.#runtime.clock.monotonicMs()
    for (const [id, { open }] of this.#forwarded) {
      if (open.deadlineMs < nowMs) this.#forwarded.delete(id)
    }
  }
}
