import type { BlockRuntime } from '../core/block-context.ts'
import { Breaker, type BreakerState, type CallEnd } from './policy/breaker.ts'
import { routeOf } from './route.ts'
import type { Instance } from './service-rows.ts'

const ROUTES_MAX = 200
const OTHER_ROUTES = 'other'
/** A measured time counts for about so long. */
const MEMORY_MS = 2_000
/** What a failure counts as: as the slowest answer, or who fails at once would look idle and be given everything. */
const FAILURE_MS = 1_000
const FIRST_MS = 1

/** What a caller knows of one instance. */
class Peer {
  readonly instance: Instance
  readonly breakers = new Map<string, Breaker>()
  running = 0
  #averageMs = FIRST_MS
  #measuredMs = 0

  constructor(instance: Instance) {
    this.instance = instance
  }

  /** How long the next call may take, as far as is known. */
  load(nowMs: number): number {
    const weight = Math.exp(-(nowMs - this.#measuredMs) / MEMORY_MS)
    return (this.running + 1) * (FIRST_MS + (this.#averageMs - FIRST_MS) * weight)
  }

  measure(tookMs: number, nowMs: number): void {
    // A slow answer counts at once, a fast one little by little.
    const weight = Math.exp(-(nowMs - this.#measuredMs) / MEMORY_MS) * 0.8
    this.#averageMs = Math.max(tookMs, this.#averageMs * weight + tookMs * (1 - weight))
    this.#measuredMs = nowMs
  }

  breaker(route: string): Breaker {
    const name = this.breakers.has(route) || this.breakers.size < ROUTES_MAX ? route : OTHER_ROUTES
    let breaker = this.breakers.get(name)
    if (breaker === undefined) this.breakers.set(name, (breaker = new Breaker()))
    return breaker
  }
}

/** A call on its way to an instance. */
export interface Chosen {
  readonly instance: Instance
  end(end: CallEnd): void
}

type OnBreaker = (instance: Instance, route: string, state: BreakerState | 'gone') => void

/** Chooses who is called: the less loaded of two, without those that fail. */
export class Balancer {
  readonly #runtime: BlockRuntime
  readonly #onBreaker: OnBreaker
  readonly #peers = new Map<string, Peer>()

  constructor(runtime: BlockRuntime, onBreaker: OnBreaker) {
    this.#runtime = runtime
    this.#onBreaker = onBreaker
  }

  /** Undefined when nobody serves. `tried` are left out as long as there are others. */
  choose(
    instances: ReadonlyMap<string, Instance>,
    { method, path }: { readonly method: string; readonly path: string },
    tried: ReadonlySet<string>,
  ): Chosen | undefined {
    const route = routeOf(method, path)
    const nowMs = this.#runtime.clock.monotonicMs()
    const all = this.#peersOf(instances)
    const well = all.filter((peer) => peer.breaker(route).isPassable(nowMs))
    // When most of them fail the trouble is elsewhere, and the rest could not bear all calls.
    const candidates = well.length * 2 < all.length ? all : well
    const fresh = candidates.filter(({ instance }) => !tried.has(instance.id))
    const peer = this.#lessLoaded(fresh.length > 0 ? fresh : candidates, nowMs)
    return peer && this.#begin(peer, route, nowMs)
  }

  #peersOf(instances: ReadonlyMap<string, Instance>): readonly Peer[] {
    for (const [id, peer] of this.#peers) if (!instances.has(id)) this.#forget(peer)
    for (const [id, instance] of instances) if (!this.#peers.has(id)) this.#peers.set(id, new Peer(instance))
    return [...this.#peers.values()]
  }

  /** The breakers of an instance that is gone stop nothing any more. */
  #forget({ instance, breakers }: Peer): void {
    this.#peers.delete(instance.id)
    for (const [route, { state }] of breakers)
      if (state !== 'closed') this.#onBreaker(instance, route, 'gone')
  }

  #lessLoaded(peers: readonly Peer[], nowMs: number): Peer | undefined {
    const { random } = this.#runtime
    if (peers.length < 2) return peers[0]
    const at = random.integer(0, peers.length - 1)
    // Never the same one twice.
    const other = peers[(at + random.integer(1, peers.length - 1)) % peers.length]!
    const one = peers[at]!
    return other.load(nowMs) < one.load(nowMs) ? other : one
  }

  #begin(peer: Peer, route: string, beganMs: number): Chosen {
    const breaker = peer.breaker(route)
    const tellIfOther = (before: BreakerState): void => {
      const isListed = this.#peers.get(peer.instance.id) === peer
      if (isListed && breaker.state !== before) this.#onBreaker(peer.instance, route, breaker.state)
    }
    const before = breaker.state
    const pass = breaker.enter(beganMs)
    tellIfOther(before)
    peer.running++
    return {
      instance: peer.instance,
      end: (end) => {
        const nowMs = this.#runtime.clock.monotonicMs()
        peer.running--
        const during = breaker.state
        breaker.leave(pass, nowMs, end)
        tellIfOther(during)
        if (end !== 'neither') {
          const tookMs = nowMs - beganMs
          peer.measure(end === 'failure' ? Math.max(tookMs, FAILURE_MS) : tookMs, nowMs)
        }
      },
    }
  }
}
