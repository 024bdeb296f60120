import type { Caller } from '../../../foundation/caller.ts'
import { NODE_ID_MAX } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, RequestEnvelope, Response } from '../../wire/envelope/envelope.ts'
import type { Authorizer } from './authorizer.ts'

/** Anybody can make up a token: who is not let in is told why when it asks, and does not keep its place. */
const DISCONNECT_DELAY_MS = 3_000

export interface ClientConnectionsDependencies {
  readonly runtime: Runtime
  readonly authorizer: Authorizer
  /** Undefined for whoever may do everything. */
  readonly callerOf: (from: Endpoint) => Caller | undefined
  readonly watchesOf: (from: Endpoint) => number
  readonly disconnect: (from: Endpoint) => void
}

/** Connections of clients, and what the guard says of them. */
export class ClientConnections {
  readonly #dependencies: ClientConnectionsDependencies
  /** Those of clients that may not do everything, and were let in. */
  readonly #known = new Map<Endpoint, Caller>()

  constructor(dependencies: ClientConnectionsDependencies) {
    this.#dependencies = dependencies
  }

  /** A client has connected that may not do everything. */
  onConnect(from: Endpoint, caller: Caller): void {
    if (this.#admit(from, caller) === undefined) return
    const { runtime, disconnect } = this.#dependencies
    runtime.timer(DISCONNECT_DELAY_MS, () => {
      if (!this.#known.has(from)) disconnect(from)
    })
  }

  /** The request as the nodes understand it, or the answer when it is not served. */
  admit(from: Endpoint, { request, group, caller: passed }: RequestEnvelope): Request | Response {
    const { authorizer } = this.#dependencies
    if (from <= NODE_ID_MAX) return (passed && authorizer.refusalOfForwarded(passed, request)) ?? request
    const caller = this.#dependencies.callerOf(from)
    if (caller === undefined) {
      authorizer.auditAdministrator(request)
      return request
    }
    // The guard notes who was nobody.
    const isKnown = authorizer.whyUnknown(caller) === undefined
    return (isKnown ? this.#admit(from, caller) : undefined) ?? authorizer.admit(caller, request, group)
  }

  /** The user of a connection that was let in; undefined for one that may do everything. */
  callerAt(from: Endpoint): Caller | undefined {
    return this.#known.get(from)
  }

  /** An answer as the client is told it. */
  mapResponse(from: Endpoint, response: Response, request: Request): Response {
    const caller = this.#known.get(from)
    return caller === undefined
      ? response
      : this.#dependencies.authorizer.mapResponse(caller, response, request)
  }

  /** Changes of its watches were sent. */
  sent(from: Endpoint, bytes: number): void {
    const caller = this.#known.get(from)
    if (caller !== undefined) this.#dependencies.authorizer.countBytes(caller, bytes)
  }

  /** Runs once more may be sent to a client: now, unless it has had more than it may. */
  whenWithinRateLimit(from: Endpoint, run: () => void): void {
    const caller = this.#known.get(from)
    const waitMs = caller === undefined ? 0 : this.#dependencies.authorizer.waitMs(caller)
    if (waitMs === 0) run()
    else this.#dependencies.runtime.timer(waitMs, run)
  }

  forget(from: Endpoint): void {
    const caller = this.#known.get(from)
    if (caller === undefined) return
    this.#known.delete(from)
    this.#dependencies.authorizer.release(caller, from)
  }

  #admit(from: Endpoint, caller: Caller): ErrorResponse | undefined {
    if (this.#known.has(from)) return undefined
    const { authorizer, watchesOf, disconnect } = this.#dependencies
    const refusal = authorizer.hold(caller, from, {
      isConnection: true,
      watches: () => watchesOf(from),
      // It comes again, and whatever it has open is looked at again.
      end: () => disconnect(from),
    })
    if (refusal === undefined) this.#known.set(from, caller)
    return refusal
  }
}
