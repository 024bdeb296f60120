import { errorResponse } from '../../client/error-response.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { KnownUser } from '../state-machine/catalog/users.ts'
import { UserRateLimiter } from './user-rate-limiter.ts'

/** A user's connection, or a watch that has no connection of its own. */
export interface Held {
  readonly isConnection: boolean
  watches(): number
  /** Called when the user's permissions have changed. */
  end(): void
}

/** A user's usage of this node since it started, and what the user has open now. */
export interface UserStatistics {
  readonly name: string
  readonly requests: number
  readonly bytes: number
  /** The number of requests refused because of a limit. */
  readonly refused: number
  readonly connections: number
  readonly watches: number
}

interface Taken {
  requests: number
  bytes: number
  refused: number
  /**
   * The user's open connections and watches, keyed by the connection's endpoint number or by an object that identifies
   * the watch.
   */
  readonly held: Map<unknown, Held>
}

type Limits = KnownUser['limits']

const CONNECT_AGAIN_MS = 1_000

/** Tracks each user's usage of this node and enforces the user's limits. */
export class UsageTracker {
  readonly #users = new Map<string, Taken>()
  readonly #requests: UserRateLimiter
  readonly #bytes: UserRateLimiter

  constructor(nowMs: () => number) {
    this.#requests = new UserRateLimiter(nowMs)
    this.#bytes = new UserRateLimiter(nowMs)
  }

  get statistics(): readonly UserStatistics[] {
    return [...this.#users].map(([name, { requests, bytes, refused, held }]) => {
      const all = [...held.values()]
      const connections = all.filter(({ isConnection }) => isConnection).length
      return { name, requests, bytes, refused, connections, watches: watchesOf(held) }
    })
  }

  /**
   * Counts a request, or returns a refusal if it exceeds a limit. Lease renewals are exempt from the byte
   * limit, because the user would lose its locks while it waits.
   */
  ask(name: string, limits: Limits, kind: 'watch' | 'keep-leases' | 'other'): ErrorResponse | undefined {
    const { requestsPerSecond, bytesPerSecond, watches } = limits
    const requestsMs = requestsPerSecond === Number.POSITIVE_INFINITY ? 0 : this.#requests.waitMs(name)
    if (requestsMs > 0)
      return this.#refuse(name, `send ${requestsPerSecond} requests per second to each node`, requestsMs)
    const bytesMs = kind === 'keep-leases' ? 0 : this.waitMs(name, limits)
    if (bytesMs > 0)
      return this.#refuse(name, `read and write ${bytesPerSecond} bytes per second at each node`, bytesMs)
    const taken = this.#of(name)
    if (kind === 'watch' && watchesOf(taken.held) >= watches) {
      // This refusal is not retryable: waiting does not close any watch, so the client must report the error.
      const refusal = this.#refuse(name, `have ${watches} watches open at each node`, CONNECT_AGAIN_MS)
      return { ...refusal, retryable: false }
    }
    this.#requests.take(name, requestsPerSecond)
    taken.requests++
    return undefined
  }

  /** Counts bytes sent or received. Bytes beyond the limit delay the following requests. */
  move(name: string, { bytesPerSecond }: Limits, bytes: number): void {
    if (bytes === 0) return
    this.#of(name).bytes += bytes
    this.#bytes.take(name, bytesPerSecond, bytes)
  }

  /** How long to wait before sending more data to the user, to stay within the user's byte rate limit. */
  waitMs(name: string, { bytesPerSecond }: Limits): number {
    return bytesPerSecond === Number.POSITIVE_INFINITY ? 0 : this.#bytes.waitMs(name)
  }

  /**
   * Registers a connection or watch until `release`, or returns a refusal if the user has too many
   * connections.
   */
  hold(name: string, { connections }: Limits, by: unknown, held: Held): ErrorResponse | undefined {
    const all = this.#of(name).held
    const open = held.isConnection ? [...all.values()].filter(({ isConnection }) => isConnection).length : 0
    if (open >= connections)
      return this.#refuse(name, `have ${connections} connections to each node`, CONNECT_AGAIN_MS)
    all.set(by, held)
    return undefined
  }

  holds(name: string, by: unknown): boolean {
    return this.#users.get(name)?.held.has(by) === true
  }

  release(name: string, by: unknown): void {
    this.#users.get(name)?.held.delete(by)
  }

  endAll(name: string): void {
    for (const { end } of [...(this.#users.get(name)?.held.values() ?? [])]) end()
  }

  #of(name: string): Taken {
    return this.#users.getOrInsertComputed(name, () => ({
      requests: 0,
      bytes: 0,
      refused: 0,
      held: new Map(),
    }))
  }

  #refuse(name: string, what: string, retryAfterMs: number): ErrorResponse {
    this.#of(name).refused++
    const message = `${name} may ${what}, and has exceeded that limit: slow down, or ask an administrator (dure user change ${name})`
    return errorResponse('overloaded', message, { retryable: true, retryAfterMs })
  }
}

const watchesOf = (held: ReadonlyMap<unknown, Held>): number =>
  [...held.values()].reduce((sum, one) => sum + one.watches(), 0)
