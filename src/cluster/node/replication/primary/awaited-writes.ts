import type { Raft } from '../../../../protocols/raft/raft.ts'
import type { Response } from '../../../wire/envelope/envelope.ts'
import type { OpenRequest, OpenRequests } from '../../group/requests/open-requests.ts'

interface AwaitedWrite {
  readonly open: OpenRequest
  readonly response: Response
  readonly index: number
  readonly epoch: number
  /** Nodes that must have it, this one included. */
  readonly needed: number
}

/** Writes that are to be on more nodes than their keyspace asks for: answered when they are. What is too late is `unknown`. */
export class AwaitedWrites {
  readonly #open: OpenRequests
  readonly #raft: () => Raft
  #waiting: AwaitedWrite[] = []

  constructor(open: OpenRequests, raft: () => Raft) {
    this.#open = open
    this.#raft = raft
  }

  /** The request to serve in place of `open`. */
  add(needed: number, timeoutMs: number, open: OpenRequest): OpenRequest {
    open.outcomeOnTimeout = 'unknown'
    return this.#open.add((response) => {
      const isCommitted = response.status === 'command' && response.result.kind === 'committed'
      if (!isCommitted) return this.#open.finish(open, response)
      const { term: epoch } = this.#raft()
      this.#waiting.push({ open, response, index: response.result.version, epoch, needed })
      this.poll()
    }, timeoutMs)
  }

  /** Copies may have come further, or this one is the primary no more. */
  poll(): void {
    if (this.#waiting.length === 0) return
    const { role, term, progress } = this.#raft()
    const waiting = this.#waiting.filter(({ open }) => this.#open.isOpen(open))
    this.#waiting = []
    for (const write of waiting) {
      const others = progress.filter(({ matchIndex }) => matchIndex >= write.index).length
      if (role === 'leader' && term === write.epoch && 1 + others >= write.needed) {
        this.#open.finish(write.open, write.response)
      } else this.#waiting.push(write)
    }
  }
}
