import type { Random } from '../../../runtime/random.ts'
import { structuralKey } from '../../verify/linearizability/search/structural-key.ts'
import type { Body } from '../protocol/message.ts'
import { type Found, keyOf, keyValueStep } from './key-value-request.ts'
import type { Service } from './service.ts'

/**
 * Bounds staleness: a request may be served from any of this many most recent states of the store. Each write creates a
 * new state.
 */
const STATES_MAX = 32

/**
 * The `seq-kv` service: a sequentially consistent store. All requests have one total order. A client may lag behind the
 * others, but never goes back in that order.
 *
 * To simulate lag, each request is first tried on a random recent snapshot, no older than the last one that its client
 * saw. If the request changes nothing there, that snapshot provides the response. This applies to reads, and to writes
 * of the value that the key already has in the snapshot. Any other request is applied to the newest state.
 */
export class SequentialStore implements Service {
  readonly #random: Random
  /**
   * The recent values of each key, newest last, each with the sequence number of its write. Values that no client can
   * read any more are dropped.
   */
  readonly #versions = new Map<string, Version[]>()
  /**
   * For each client, the newest state of the store that the client has seen, as a count of writes. No client is served
   * a state older than one that it has seen.
   */
  readonly #seen = new Map<string, number>()
  #writes = 0

  constructor(random: Random) {
    this.#random = random
  }

  handle(body: Body, src: string): Body {
    const key = keyOf(body)
    const oldest = Math.max(this.#seen.get(src) ?? 0, this.#writes - STATES_MAX + 1)
    const state = this.#random.integer(oldest, this.#writes)
    const found = this.#at(key, state)
    const past = keyValueStep(body, found)
    if (past.write === undefined || isSame(past.write, found)) {
      this.#seen.set(src, state)
      return past.answer
    }
    const { answer, write } = keyValueStep(body, this.#at(key, this.#writes))
    if (write !== undefined) this.#write(key, write)
    this.#seen.set(src, this.#writes)
    return answer
  }

  #at(key: string, state: number): Found {
    return this.#versions.get(key)?.findLast(({ written }) => written <= state)
  }

  #write(key: string, { value }: NonNullable<Found>): void {
    const written = ++this.#writes
    const versions = this.#versions.get(key) ?? []
    const visible = versions.findLastIndex((version) => version.written <= written - STATES_MAX + 1)
    this.#versions.set(key, [...versions.slice(Math.max(0, visible)), { written, value }])
  }
}

const isSame = (left: NonNullable<Found>, right: Found): boolean =>
  right !== undefined && structuralKey(left.value) === structuralKey(right.value)

interface Version {
  readonly written: number
  readonly value: unknown
}
