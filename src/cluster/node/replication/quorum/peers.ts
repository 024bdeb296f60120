import { groupId, type NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { ReplicaRequest, Response } from '../../../wire/envelope/envelope.ts'
import type { Router } from '../../dispatcher/router.ts'
import type { OpenRequests } from '../../group/requests/open-requests.ts'
import { replicaRequest } from './replica-request.ts'

interface PeersParts {
  readonly runtime: Runtime
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
}

/** What another node answered; `isSent` false when it certainly did not get the request. */
export type PeerResponse =
  | { readonly rows: readonly StoredRow[]; readonly next: Uint8Array | undefined }
  | { readonly rows: undefined; readonly isSent: boolean; readonly problem: string }

/** A node that did not answer for so long is taken to be away, until it answers again. */
const ANSWER_MS_MAX = 1_000
const TRY_AGAIN_MS = 250
/** A write goes on without nodes that are slower than this, where it can. */
const PATIENCE_MS = 200

const nothing = replicaRequest('read', [])

/** The other nodes, as far as keyspaces without a leader need them: asks them, and knows who does not answer. */
export class Peers {
  readonly #parts: PeersParts
  readonly #returned: () => void
  readonly #heardAtMs = new Map<NodeId, number>()
  readonly #away = new Map<NodeId, string>()
  #timer: Timer | undefined

  /** `returned`: a node that was away, or missed a write, answers again. */
  constructor(parts: PeersParts, returned: () => void) {
    this.#parts = parts
    this.#returned = returned
  }

  isAway(node: NodeId): boolean {
    return this.#away.has(node)
  }

  /** `answered` comes once: at once when the node is away. */
  ask(to: NodeId, request: ReplicaRequest, answered: (answer: PeerResponse) => void): void {
    const problem = this.#away.get(to)
    if (problem !== undefined) return answered({ rows: undefined, isSent: false, problem })
    this.#send(to, request, answered)
  }

  /** Sends a message that may be lost. */
  tell(to: NodeId, request: ReplicaRequest): void {
    this.#forward(to, request, ({ status }) => {
      if (status === 'rows') this.#isThere(to)
    })
  }

  /** Finds out whether a node answers, before a client's request has to. */
  check(node: NodeId): void {
    this.#send(node, nothing, () => {})
  }

  /** The first of these nodes to answer; undefined when none does soon. */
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

  /** Returns a function that passes its first call on. If answers take too long for that, `go` is called with undefined. */
  onceOrSoon<Value>(go: (value: Value | undefined) => void): (value: Value | undefined) => void {
    let isOver = false
    const end = (value: Value | undefined): void => {
      if (isOver) return
      isOver = true
      timer.cancel()
      go(value)
    }
    const timer = this.#parts.runtime.timer(PATIENCE_MS, () => end(undefined))
    return end
  }

  /** Tries all that are away once more, for somebody who wants every node to take part. */
  lookAgain(done: () => void): void {
    let missing = this.#away.size
    if (missing === 0) return done()
    for (const node of [...this.#away.keys()]) this.#send(node, nothing, () => --missing === 0 && done())
  }

  close(): void {
    this.#timer?.cancel()
  }

  #send(to: NodeId, request: ReplicaRequest, answered: (answer: PeerResponse) => void): void {
    const sentMs = this.#parts.runtime.clock.monotonicMs()
    this.#forward(to, request, (response) => {
      const answer = this.#heard(to, response, sentMs)
      // A cut can be over before it is noticed.
      if (answer.rows === undefined && request.ask === 'write' && !this.isAway(to)) this.#returned()
      answered(answer)
    })
  }

  #forward(to: NodeId, request: ReplicaRequest, reply: (response: Response) => void): void {
    const { open, router, wake } = this.#parts
    router.forward(to, groupId(0), request, ANSWER_MS_MAX, open.add(reply, ANSWER_MS_MAX))
    wake()
  }

  #heard(from: NodeId, response: Response, sentMs: number): PeerResponse {
    if (response.status === 'rows') {
      this.#isThere(from)
      return response
    }
    const isError = response.status === 'error'
    const problem = isError ? response.message : `the node answered with '${response.status}'`
    const isSilent = isError && (response.code === 'timeout' || response.code === 'unavailable')
    // What was lost during a cut says nothing of a node that has answered since.
    if (isSilent && (this.#heardAtMs.get(from) ?? Number.NEGATIVE_INFINITY) <= sentMs) {
      this.#away.set(from, problem)
      this.#timer ??= this.#parts.runtime.timer(TRY_AGAIN_MS, () => this.#tryAgain())
    }
    return { rows: undefined, isSent: isError && response.code === 'timeout', problem }
  }

  #isThere(node: NodeId): void {
    this.#heardAtMs.set(node, this.#parts.runtime.clock.monotonicMs())
    if (this.#away.delete(node)) this.#returned()
  }

  #tryAgain(): void {
    this.#timer = undefined
    for (const node of this.#away.keys()) this.check(node)
  }
}
