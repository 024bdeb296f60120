import type { ForwardedCaller } from '../../../foundation/caller.ts'
import { type Indexed, IndexedSet } from '../../../foundation/collections/indexed-set.ts'
import type { ErrorCode, Outcome } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { Response } from '../../wire/envelope/envelope.ts'
import { isOutage, withLostMajority } from '../../wire/lost-majority.ts'

export type Reply = (response: Response) => void

/** A request that a node has accepted and not yet answered. */
export interface OpenRequest extends Indexed {
  /**
   * Sends the response. It is cleared once it has run, so that its closure can be garbage-collected: a `Map` can keep a
   * deleted entry in memory for a long time (see `IndexedSet`).
   */
  reply: Reply
  readonly deadlineMs: number
  /**
   * The outcome to report if the request times out: `failed` at first, and `unknown` once a write may have reached the
   * log of any node.
   */
  outcomeOnTimeout: Outcome
  /** The user who made the request. It is sent along if the request is forwarded to another node. */
  readonly caller?: ForwardedCaller | undefined
  /** The store format that the client requires, if any. It is sent along if the request is forwarded. */
  clientFormat?: number | undefined
  /** The replication group that must serve the request. If it has lost its majority, the error says so. */
  group?: GroupId | undefined
}

const isAnswered: Reply = () => {}

const SWEEP_INTERVAL_MS = 50

/** Ensures that every request gets exactly one response: its result, or a timeout at its deadline. */
export class OpenRequests {
  readonly #runtime: Runtime
  readonly #open = new IndexedSet<OpenRequest>()
  readonly #lostMajorityOf: (group: GroupId) => string | undefined
  #isSweeping = false

  constructor(runtime: Runtime, lostMajorityOf: (group: GroupId) => string | undefined = () => undefined) {
    this.#lostMajorityOf = lostMajorityOf
    this.#runtime = runtime
  }

  get size(): number {
    return this.#open.size
  }

  add(reply: Reply, timeoutMs: number, caller?: ForwardedCaller): OpenRequest {
    const deadlineMs = this.#runtime.clock.monotonicMs() + timeoutMs
    const request: OpenRequest = {
      reply,
      deadlineMs,
      outcomeOnTimeout: 'failed',
      setIndex: -1,
      caller,
      clientFormat: undefined,
      group: undefined,
    }
    this.#open.add(request)
    if (!this.#isSweeping) this.#sweepLater()
    return request
  }

  /** Whether the request still awaits its response. */
  isOpen(request: OpenRequest): boolean {
    return request.setIndex !== -1
  }

  /** Responds, unless the request has already timed out. */
  finish(request: OpenRequest, response: Response): void {
    if (!this.#open.delete(request)) return
    const { reply, group } = request
    request.reply = isAnswered
    if (response.status !== 'error' || group === undefined || !isOutage(response)) return reply(response)
    reply({ ...response, message: withLostMajority(response.message, this.#lostMajorityOf(group)) })
  }

  /** Fails every open request when the node closes. */
  finishAll(code: ErrorCode, message: string): void {
    for (const request of this.#open.all()) {
      this.finish(
        request,
        errorResponse(code, message, { outcome: request.outcomeOnTimeout, retryable: true }),
      )
    }
  }

  #sweepLater(): void {
    this.#isSweeping = true
    this.#runtime.timer(SWEEP_INTERVAL_MS, () => {
      this.#isSweeping = false
      const nowMs = this.#runtime.clock.monotonicMs()
      for (const request of this.#open.all()) if (request.deadlineMs <= nowMs) this.#expire(request)
      if (this.#open.size > 0 && !this.#isSweeping) this.#sweepLater()
    })
  }

  #expire(request: OpenRequest): void {
    if (request.outcomeOnTimeout === 'unknown') mark('node/write-outcome-unknown')
    const message =
      request.outcomeOnTimeout === 'unknown'
        ? 'no majority confirmed the write in time: it may have been applied, or may still be; read to find out, or retry with the same token'
        : 'no majority responded in time: nothing was changed; try again, or ask a node that reaches a majority'
    this.finish(
      request,
      errorResponse('timeout', message, { outcome: request.outcomeOnTimeout, retryable: true }),
    )
  }
}
