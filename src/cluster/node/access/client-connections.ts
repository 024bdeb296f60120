import type { Caller } from '../../../foundation/caller.ts'
import { NODE_ID_MAX } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, RequestParcel, Response } from '../../wire/envelope/envelope.ts'
import type { Guard } from './authorizer.ts'

/** Anybody can make up a token: who is not let in is told why when it asks, and does not keep its place. */
const HANG_UP_MS = 3_000

export interface OutsideCallersParts {
  readonly runtime: Runtime
  readonly guard: Guard
  /** Undefined for whoever may do everything. */
  readonly callerOf: (from: Endpoint) => Caller | undefined
  readonly watchesOf: (from: Endpoint) => number
  readonly hangUp: (from: Endpoint) => void
}

/** Connections of clients, and what the guard says of them. */
export class OutsideCallers {
  readonly #parts: OutsideCallersParts
  /** Those of clients that may not do everything, and were let in. */
  readonly #known = new Map<Endpoint, Caller>()

  constructor(parts: OutsideCallersParts) {
    this.#parts = parts
  }

  /** A client has connected that may not do everything. */
  arrived(from: Endpoint, caller: Caller): void {
    if (this.#admit(from, caller) === undefined) return
    const { runtime, hangUp } = this.#parts
    runtime.timer(HANG_UP_MS, () => {
      if (!this.#known.has(from)) hangUp(from)
    })
  }

  /** The request as the nodes understand it, or the answer when it is not served. */
  admit(from: Endpoint, { request, group, caller: passed }: RequestParcel): Request | Response {
    const { guard } = this.#parts
    if (from <= NODE_ID_MAX) return (passed && guard.refusalOfPassed(passed, request)) ?? request
    const caller = this.#parts.callerOf(from)
    if (caller === undefined) {
      guard.passes(request)
      return request
    }
    // The guard notes who was nobody.
    const isKnown = guard.whyUnknown(caller) === undefined
    return (isKnown ? this.#admit(from, caller) : undefined) ?? guard.admit(caller, request, group)
  }

  /** The user of a connection that was let in; undefined for one that may do everything. */
  at(from: Endpoint): Caller | undefined {
    return this.#known.get(from)
  }

  /** An answer as the client is told it. */
  answer(from: Endpoint, response: Response, request: Request): Response {
    const caller = this.#known.get(from)
    return caller === undefined ? response : this.#parts.guard.answer(caller, response, request)
  }

  /** Changes of its watches were sent. */
  sent(from: Endpoint, bytes: number): void {
    const caller = this.#known.get(from)
    if (caller !== undefined) this.#parts.guard.moved(caller, bytes)
  }

  /** Runs once more may be sent to a client: now, unless it has had more than it may. */
  whenInPace(from: Endpoint, run: () => void): void {
    const caller = this.#known.get(from)
    const waitMs = caller === undefined ? 0 : this.#parts.guard.waitMs(caller)
    if (waitMs === 0) run()
    else this.#parts.runtime.timer(waitMs, run)
  }

  forget(from: Endpoint): void {
    const caller = this.#known.get(from)
    if (caller === undefined) return
    this.#known.delete(from)
    this.#parts.guard.release(caller, from)
  }

  #admit(from: Endpoint, caller: Caller): ErrorResponse | undefined {
    if (this.#known.has(from)) return undefined
    const { guard, watchesOf, hangUp } = this.#parts
    const refusal = guard.hold(caller, from, {
      isConnection: true,
      watches: () => watchesOf(from),
      // It comes again, and whatever it has open is looked at again.
      end: () => hangUp(from),
    })
    if (refusal === undefined) this.#known.set(from, caller)
    return refusal
  }
}
