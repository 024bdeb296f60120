import { groupId, type NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { ReplicaRequest, Response } from '../../../wire/envelope/envelope.ts'
import type { OpenRequests } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'
import { bytesIn, MESSAGE_BYTES_MAX, MESSAGE_ROWS_MAX, replicaRequest } from './replica-request.ts'

interface PeersDependencies {
  readonly runtime: Runtime
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
}

/** Another node's response. `isSent` is false if the node certainly did not receive the request. */
export type PeerResponse =
  | { readonly rows: readonly StoredRow[]; readonly next: Uint8Array | undefined }
  | { readonly rows: undefined; readonly isSent: boolean; readonly problem: string }

/** A node that does not respond within this time is considered unreachable until it responds again. */
const RESPONSE_MS_MAX = 1_000
/** The further time for a full message, so that a busy node is not taken for an unreachable one. */
const FULL_MESSAGE_MS = 4_000
const PROBE_INTERVAL_MS = 250
/** How long a write waits for an optional response from another node, such as a clock reading, before it proceeds. */
const WAIT_MS_MAX = 200

const nothing = replicaRequest('read', [])

/** Sends the requests of leaderless keyspaces to other nodes, and tracks which of them are unreachable. */
export class Peers {
  readonly #dependencies: PeersDependencies
  readonly #returned: () => void
  readonly #heardAtMs = new Map<NodeId, number>()
  readonly #unreachable = new Map<NodeId, string>()
  #timer: Timer | undefined
  #isClosed = false

  /** `returned` is called when a node that was unreachable, or missed a write, responds again. */
  constructor(dependencies: PeersDependencies, returned: () => void) {
    this.#dependencies = dependencies
    this.#returned = returned
  }

  isUnreachable(node: NodeId): boolean {
    return this.#unreachable.has(node)
  }

  /** Whether the node is unreachable, and has not responded for this long. */
  isSilentFor(node: NodeId, durationMs: number): boolean {
    const heardMs = this.#heardAtMs.get(node) ?? Number.NEGATIVE_INFINITY
    return this.isUnreachable(node) && this.#dependencies.runtime.clock.monotonicMs() - heardMs >= durationMs
  }

  /**
   * Sends a request to another node. `onResponse` is called once, and never synchronously: a loop of requests to an
   * unreachable node would otherwise overflow the stack.
   */
  ask(to: NodeId, request: ReplicaRequest, onResponse: (peerResponse: PeerResponse) => void): void {
    const problem = this.#unreachable.get(to)
    if (problem === undefined) return this.#send(to, request, onResponse)
    this.#dependencies.runtime.soon(() => {
      if (!this.#isClosed) onResponse({ rows: undefined, isSent: false, problem })
    })
  }

  /** Sends a message that may be lost. */
  sendUnreliable(to: NodeId, request: ReplicaRequest): void {
    this.#forward(to, request, ({ status }) => {
      if (status === 'rows') this.#markReachable(to)
    })
  }

  /** Probes a node, so that a client's request does not have to discover its failure. */
  check(node: NodeId): void {
    this.#send(node, nothing, () => {})
  }

  /** Finds the first of these nodes to respond; undefined if none does soon. */
  findOne(nodes: readonly NodeId[], found: (node: NodeId | undefined) => void): void {
    const end = this.onceOrSoon(found)
    let missing = nodes.length
    for (const node of nodes) {
      this.ask(node, nothing, ({ rows }) => {
        if (rows !== undefined) end(node)
        else if (--missing === 0) end(undefined)
      })
    }
  }

  /**
   * Returns a function that forwards its first call to `go`. If it is not called within `WAIT_MS_MAX`, `go` is called
   * with undefined.
   */
  onceOrSoon<Value>(go: (value: Value | undefined) => void): (value: Value | undefined) => void {
    let isOver = false
    const end = (value: Value | undefined): void => {
      if (isOver) return
      isOver = true
      timer.cancel()
      go(value)
    }
    const timer = this.#dependencies.runtime.timer(WAIT_MS_MAX, () => end(undefined))
    return end
  }

  /** Probes all unreachable nodes once more, for a caller that needs every node. */
  probeUnreachable(done: () => void): void {
    let missing = this.#unreachable.size
    if (missing === 0) return done()
    for (const node of [...this.#unreachable.keys()])
      this.#send(node, nothing, () => --missing === 0 && done())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #send(to: NodeId, request: ReplicaRequest, onResponse: (peerResponse: PeerResponse) => void): void {
    const sentMs = this.#dependencies.runtime.clock.monotonicMs()
    this.#forward(to, request, (response) => {
      const peerResponse = this.#heard(to, response, sentMs)
      // Schedule a repair if a node missed a write without being marked unreachable. That happens when a network
      // partition ends before it is detected.
      if (peerResponse.rows === undefined && request.action === 'write' && !this.isUnreachable(to))
        this.#returned()
      onResponse(peerResponse)
    })
  }

  #forward(to: NodeId, request: ReplicaRequest, reply: (response: Response) => void): void {
    const { open, router, wake } = this.#dependencies
    const timeoutMs = this.#timeoutMsOf(request)
    router.forward(to, groupId(0), request, timeoutMs, open.add(reply, timeoutMs))
    wake()
  }

  #timeoutMsOf({ rows }: ReplicaRequest): number {
    if (rows.length <= 1) return RESPONSE_MS_MAX
    const fullness = Math.max(rows.length / MESSAGE_ROWS_MAX, bytesIn(rows) / MESSAGE_BYTES_MAX)
    return RESPONSE_MS_MAX + Math.round(FULL_MESSAGE_MS * Math.min(1, fullness))
  }

  #heard(from: NodeId, response: Response, sentMs: number): PeerResponse {
    if (response.status === 'rows') {
      this.#markReachable(from)
      return response
    }
    const isError = response.status === 'error'
    const problem = isError ? response.message : `unexpected response '${response.status}' from the node`
    const isSilent = isError && (response.code === 'timeout' || response.code === 'unavailable')
    // A timeout marks the node as unreachable only if nothing has been heard from it since the request was sent.
    if (isSilent && (this.#heardAtMs.get(from) ?? Number.NEGATIVE_INFINITY) <= sentMs) {
      this.#unreachable.set(from, problem)
      this.#timer ??= this.#dependencies.runtime.timer(PROBE_INTERVAL_MS, () => this.#probeLater())
    }
    return { rows: undefined, isSent: isError && response.code === 'timeout', problem }
  }

  #markReachable(node: NodeId): void {
    this.#heardAtMs.set(node, this.#dependencies.runtime.clock.monotonicMs())
    if (this.#unreachable.delete(node)) this.#returned()
  }

  #probeLater(): void {
    this.#timer = undefined
    for (const node of this.#unreachable.keys()) this.check(node)
  }
}
