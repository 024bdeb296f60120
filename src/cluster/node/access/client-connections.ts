import type { Caller } from '../../../foundation/caller.ts'
import { NODE_ID_MAX } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, RequestEnvelope, Response } from '../../wire/envelope/envelope.ts'
import type { Authorizer } from './authorizer.ts'

/**
 * How long a refused client stays connected, so that its requests can be answered with the reason for the refusal. It
 * is then disconnected; otherwise anyone could hold connections open with an invalid token.
 */
const DISCONNECT_DELAY_MS = 3_000

export interface ClientConnectionsDependencies {
  readonly runtime: Runtime
  readonly authorizer: Authorizer
  /** Identifies the user of a connection. Undefined for a client with unrestricted access. */
  readonly callerOf: (from: Endpoint) => Caller | undefined
  readonly watchesOf: (from: Endpoint) => number
  readonly disconnect: (from: Endpoint) => void
}

/** Applies the authorizer's decisions to client connections. */
export class ClientConnections {
  readonly #dependencies: ClientConnectionsDependencies
  /** The admitted connections of restricted users. */
  readonly #known = new Map<Endpoint, Caller>()

  constructor(dependencies: ClientConnectionsDependencies) {
    this.#dependencies = dependencies
  }

  /** Called when a restricted client connects. */
  onConnect(from: Endpoint, caller: Caller): void {
    if (this.#admit(from, caller) === undefined) return
    const { runtime, disconnect } = this.#dependencies
    runtime.timer(DISCONNECT_DELAY_MS, () => {
      if (!this.#known.has(from)) disconnect(from)
    })
  }

  /**
   * Authorizes a request from a connection. Returns the request with the user's encrypted session and lease ids
   * replaced by real ones, or the response that refuses it.
   */
  admit(from: Endpoint, { request, group, caller: passed }: RequestEnvelope): Request | Response {
    const { authorizer } = this.#dependencies
    if (from <= NODE_ID_MAX) return (passed && authorizer.refusalOfForwarded(passed, request)) ?? request
    const caller = this.#dependencies.callerOf(from)
    if (caller === undefined) {
      authorizer.auditAdministrator(request)
      return request
    }
    // Do not register the connection of an unknown user. `authorizer.admit` refuses the request and audits the refusal.
    const isKnown = authorizer.whyUnknown(caller) === undefined
    return (isKnown ? this.#admit(from, caller) : undefined) ?? authorizer.admit(caller, request, group)
  }

  /** The user of an admitted connection; undefined for unrestricted access. */
  callerAt(from: Endpoint): Caller | undefined {
    return this.#known.get(from)
  }

  /** Encrypts the session and lease ids in a response, if the connection belongs to a restricted user. */
  mapResponse(from: Endpoint, response: Response, request: Request): Response {
    const caller = this.#known.get(from)
    return caller === undefined
      ? response
      : this.#dependencies.authorizer.mapResponse(caller, response, request)
  }

  /** Counts the bytes of watch changes that were sent to a client. */
  sent(from: Endpoint, bytes: number): void {
    const caller = this.#known.get(from)
    if (caller !== undefined) this.#dependencies.authorizer.countBytes(caller, bytes)
  }

  /** Calls `run` immediately, or as soon as the client is within its byte rate limit again. */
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
      // When the user's permissions change, disconnect. The client reconnects, and its watches are authorized again.
      end: () => disconnect(from),
    })
    if (refusal === undefined) this.#known.set(from, caller)
    return refusal
  }
}
