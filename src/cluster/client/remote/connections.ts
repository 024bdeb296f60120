import { DureError, type ErrorCode } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import { readEnvelopes } from '../../wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../wire/envelope/envelope-writer.ts'
import { concernsAddress } from '../../wire/peer-errors.ts'
import { errorResponse } from '../error-response.ts'
import { isWriteRequest } from '../is-write-request.ts'
import { RemoteWatches } from './remote-watches.ts'

/**
 * A component that sends requests over the client's shared connections. There is one per Raft group, because each group
 * has its own leader.
 */
export interface Requester {
  readonly group: GroupId
  /** The nodes whose connections this requester still needs, and which must therefore stay open. */
  readonly endpoints: Iterable<Endpoint>
  /** Called for a retryable error, which may name the node to try next. */
  refused?(from: Endpoint, response: ErrorResponse): void
  /** Called when a page arrives and the node holds a snapshot for the following pages. */
  holds?(from: Endpoint, snapshot: number): void
  /** Called when the node timed out or is unreachable. */
  leave?(from: Endpoint): void
  disconnected(from: Endpoint): void
}

interface Waiting {
  readonly endpoint: Endpoint
  readonly requester: Requester
  readonly changes: boolean
  deadlineMs: number
  /** How often a blocked event loop has extended the deadline. */
  extensions: number
  /**
   * The response callback. It is cleared once it has run, so that its closure can be garbage-collected: a `Map` can
   * keep a deleted entry in memory for a long time (see `IndexedSet`).
   */
  done: (response: Response) => void
}

/** Buffers the requests made to one node during an event-loop iteration, so that they are sent as one message. */
interface Outbox {
  readonly writer: EnvelopeWriter
  ids: number[]
}

/** A node that refuses the client's format shows that the cluster is not migrated, so no other node would serve it. */
const isOfFormat = (code: ErrorCode): boolean => code === 'data-directory'

const isAnswered = (): void => {}

/**
 * How long the client waits beyond a request's deadline before it times out locally. A node may respond exactly at the
 * deadline, and that response needs time to arrive.
 */
const GRACE_MS = 100
const SWEEP_INTERVAL_MS = 25
/**
 * After a block of the event loop, timers run before the responses that arrived meanwhile are read, so an overdue request
 * gets the grace again. One block may delay its sending, and another its response. Then a silent node must be left.
 */
const EXTENSIONS_MAX = 2
/** When a node's request buffer reaches this size, it is sent without waiting for the event-loop iteration to end. */
const MESSAGE_BYTES_MAX = 1 << 20

/**
 * The connections of one client: one per node, shared by all Raft groups. Requests made to a node during the same
 * event-loop iteration are batched into one message.
 */
export class Connections {
  readonly watches: RemoteWatches
  readonly #runtime: Runtime
  readonly #lastProblem: () => DureError | undefined
  /**
   * A connection error that is out of date, because a node has responded since. It is remembered so that later error
   * messages do not cite it.
   */
  #oldProblem: DureError | undefined
  readonly #requesters = new Set<Requester>()
  readonly #endpoints = new Map<string, Endpoint>()
  readonly #waiting = new Map<number, Waiting>()
  readonly #outboxes = new Map<Endpoint, Outbox>()
  /**
   * A pool of empty per-node request buffers. They are reused, because creating one costs as much as sending a request.
   */
  readonly #emptyOutboxes: Outbox[] = []
  #lastId = 0
  #isFlushing = false
  #isSweeping = false
  #isClosed = false

  constructor(runtime: Runtime, lastProblem: () => DureError | undefined) {
    this.#runtime = runtime
    this.#lastProblem = lastProblem
    this.watches = new RemoteWatches({
      runtime,
      nextId: () => ++this.#lastId,
      whyUnreachable: (at) => {
        const [code, reason] = this.#whyUnreachable(this.#addressOf(at))
        return errorResponse(code, reason, { retryable: !isOfFormat(code) })
      },
    })
    runtime.network.onMessage((from, message) => this.#receive(from, message))
    runtime.network.onDisconnect((from, isUnsent) => this.#disconnected(from, isUnsent))
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  add(requester: Requester): void {
    this.#requesters.add(requester)
  }

  to(address: string): Endpoint {
    return this.#endpoints.getOrInsertComputed(address, () => this.#runtime.network.connect(address))
  }

  request(
    requester: Requester,
    endpoint: Endpoint,
    request: Request,
    timeoutMs: number,
    done: (response: Response) => void,
  ): void {
    const id = ++this.#lastId
    const deadlineMs = this.#runtime.clock.monotonicMs() + timeoutMs + GRACE_MS
    this.#waiting.set(id, {
      endpoint,
      requester,
      changes: isWriteRequest(request),
      deadlineMs,
      extensions: 0,
      done,
    })
    let outbox = this.#outboxes.get(endpoint)
    if (outbox === undefined) {
      outbox = this.#emptyOutboxes.pop() ?? { writer: new EnvelopeWriter(), ids: [] }
      this.#outboxes.set(endpoint, outbox)
    } else if (outbox.writer.sizeBytes >= MESSAGE_BYTES_MAX) this.#send(endpoint, outbox)
    outbox.ids.push(id)
    outbox.writer.add({ type: 'request', id, group: requester.group, timeoutMs, hops: 0, request })
    if (!this.#isFlushing) this.#flushSoon()
    if (!this.#isSweeping) this.#sweepLater()
  }

  /** Closes the connections that are no longer used, because a node accepts only a limited number. */
  closeUnused(): void {
    const used = new Set([...this.watches.endpoints, ...this.#outboxes.keys()])
    for (const requester of this.#requesters) for (const endpoint of requester.endpoints) used.add(endpoint)
    const unused = new Set([...this.#endpoints.values()].filter((endpoint) => !used.has(endpoint)))
    if (unused.size === 0) return
    for (const { endpoint } of this.#waiting.values()) unused.delete(endpoint)
    for (const endpoint of unused) this.#disconnect(endpoint)
  }

  close(): void {
    if (this.#isClosed) return
    // Send the last requests, even though their responses are not awaited.
    this.#flush()
    this.#isClosed = true
    this.watches.close()
    for (const endpoint of this.#endpoints.values()) this.#runtime.network.disconnect(endpoint)
    for (const id of [...this.#waiting.keys()]) this.#lost(id, 'the client was closed')
  }

  #flushSoon(): void {
    this.#isFlushing = true
    this.#runtime.soon(() => {
      this.#isFlushing = false
      this.#flush()
    }, this.#waiting.size <= 1)
  }

  #flush(): void {
    const outboxes = [...this.#outboxes]
    this.#outboxes.clear()
    if (this.#isClosed) return
    for (const [endpoint, outbox] of outboxes) {
      this.#send(endpoint, outbox)
      this.#emptyOutboxes.push(outbox)
    }
  }

  #send(to: Endpoint, outbox: Outbox): void {
    const { ids, writer } = outbox
    outbox.ids = []
    const outcome = this.#runtime.network.send(to, writer.take())
    if (outcome === 'accepted') return
    const [code, reason] =
      outcome === 'full'
        ? (['overloaded', 'the send buffer of the connection is full: slow down'] as const)
        : this.#whyUnreachable(this.#addressOf(to))
    const requesters = new Set(ids.map((id) => this.#waiting.get(id)?.requester))
    for (const id of ids) this.#finish(id, errorResponse(code, reason, { retryable: !isOfFormat(code) }))
    if (outcome === 'unreachable') for (const requester of requesters) requester?.disconnected(to)
  }

  #receive(from: Endpoint, message: Uint8Array): void {
    this.#oldProblem = this.#lastProblem()
    try {
      readEnvelopes(message, (envelope) => {
        if (envelope.type === 'changes') return this.watches.changes(from, envelope)
        if (envelope.type !== 'response') return
        const { id, response } = envelope
        if (this.watches.onResponse(from, id, response)) return
        const requester = this.#waiting.get(id)?.requester
        if (response.status === 'error' && response.retryable) requester?.refused?.(from, response)
        if (response.status === 'rows' && response.snapshot !== 0) requester?.holds?.(from, response.snapshot)
        this.#finish(id, response)
      })
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      this.#disconnected(from)
      this.#disconnect(from)
    }
  }

  /** Discards the endpoint, so a retry opens a new connection. */
  #disconnect(from: Endpoint): void {
    this.#runtime.network.disconnect(from)
    for (const [address, known] of this.#endpoints) if (known === from) this.#endpoints.delete(address)
  }

  /** A write that was never sent has certainly failed, so its caller may send it to another partition. */
  #disconnected(from: Endpoint, isUnsent = false): void {
    const reason = this.#whyLost(from)
    const [code, problem] = this.#whyUnreachable(this.#addressOf(from))
    if (isUnsent) this.#outboxes.delete(from)
    this.watches.disconnected(from)
    for (const [id, waiting] of [...this.#waiting]) {
      if (waiting.endpoint !== from) continue
      if (isUnsent && isOfFormat(code)) this.#finish(id, errorResponse(code, problem))
      else this.#lost(id, reason, isUnsent)
    }
    for (const requester of this.#requesters) requester.disconnected(from)
  }

  #addressOf(endpoint: Endpoint): string {
    for (const [address, known] of this.#endpoints) if (known === endpoint) return address
    return 'the node'
  }

  #whyUnreachable(address: string): readonly [ErrorCode, string] {
    const problem = this.#lastProblem()
    if (problem === undefined || problem === this.#oldProblem)
      return ['unavailable', `${address} cannot be reached: is that node running?`]
    return [problem.code, problem.message]
  }

  /** Describes a lost connection, with the node's reason if it refused the connection. */
  #whyLost(from: Endpoint): string {
    const address = this.#addressOf(from)
    const problem = this.#lastProblem()
    const isIts =
      problem !== undefined && problem !== this.#oldProblem && concernsAddress(problem.message, address)
    return isIts ? problem.message : `the connection to ${address} was lost`
  }

  #finish(id: number, response: Response): void {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined) return
    this.#waiting.delete(id)
    const { done } = waiting
    waiting.done = isAnswered
    done(response)
  }

  #lost(id: number, reason: string, isUnsent = false): void {
    const outcome = this.#waiting.get(id)?.changes && !isUnsent ? 'unknown' : 'failed'
    this.#finish(id, errorResponse('unavailable', reason, { outcome, retryable: true }))
  }

  /**
   * Keeps a write that timed out while its connection was opening from being sent afterwards. A leaderless keyspace
   * does not deduplicate it, so it would replace what the caller has written since.
   */
  #discardUnsent(to: Endpoint): boolean {
    this.#flush()
    return this.#runtime.network.discardUnsent?.(to) === true
  }

  #retryUnsent(to: Endpoint): void {
    const reason = `${this.#addressOf(to)} did not complete the connection in time`
    for (const [id, { endpoint }] of [...this.#waiting])
      if (endpoint === to) this.#finish(id, errorResponse('unavailable', reason, { retryable: true }))
  }

  #sweepLater(): void {
    this.#isSweeping = true
    const dueMs = this.#runtime.clock.monotonicMs() + SWEEP_INTERVAL_MS
    this.#runtime.timer(SWEEP_INTERVAL_MS, () => {
      this.#isSweeping = false
      const nowMs = this.#runtime.clock.monotonicMs()
      const wasBlocked = nowMs - dueMs > GRACE_MS
      for (const [id, waiting] of this.#waiting) {
        if (wasBlocked && waiting.deadlineMs < nowMs + GRACE_MS && waiting.extensions < EXTENSIONS_MAX) {
          waiting.deadlineMs = nowMs + GRACE_MS
          waiting.extensions++
        }
        if (waiting.deadlineMs > nowMs) continue
        const { requester, endpoint, changes } = waiting
        const isUnsent = changes && this.#discardUnsent(endpoint)
        const outcome = changes && !isUnsent ? 'unknown' : 'failed'
        this.#finish(
          id,
          errorResponse('timeout', 'the node did not respond in time', { outcome, retryable: true }),
        )
        if (isUnsent) this.#retryUnsent(endpoint)
        requester.leave?.(endpoint)
        if (isUnsent) this.#disconnected(endpoint)
      }
      if (this.#waiting.size > 0 && !this.#isSweeping) this.#sweepLater()
    })
  }
}
