import type { BlockRuntime } from '../core/block-context.ts'
import { Breaker, type BreakerState, type CallEnd } from './policy/breaker.ts'
import { routeOf } from './route.ts'
import type { Instance } from './service-rows.ts'

const ROUTES_MAX = 200
const OTHER_ROUTES = 'other'
/** The time constant with which a latency sample decays. */
const MEMORY_MS = 2_000
/** The minimum latency recorded for a failure. Otherwise an instance that fails fast would attract every call. */
const FAILURE_MS = 1_000
const FIRST_MS = 1

/** The load and the per-route circuit breakers of one instance, as this process sees them. */
class Peer {
  readonly instance: Instance
  readonly breakers = new Map<string, Breaker>()
  running = 0
  #averageMs = FIRST_MS
  #measuredMs = 0

  constructor(instance: Instance) {
    this.instance = instance
  }

  /** The expected latency of the next call: the decayed average latency, multiplied by the calls in flight. */
  load(nowMs: number): number {
    const weight = Math.exp(-(nowMs - this.#measuredMs) / MEMORY_MS)
    return (this.running + 1) * (FIRST_MS + (this.#averageMs - FIRST_MS) * weight)
  }

  measure(tookMs: number, nowMs: number): void {
    // Peak EWMA: a slow response raises the average immediately, and a fast one lowers it gradually.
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

/** The instance that was chosen for an attempt. Call `end` once, when the attempt has finished. */
export interface Chosen {
  readonly instance: Instance
  end(end: CallEnd): void
}

type OnBreaker = (instance: Instance, route: string, state: BreakerState | 'gone') => void

/**
 * A client-side load balancer. It picks the less loaded of two random instances (power of two choices), and skips
 * instances whose circuit breaker is open.
 */
export class Balancer {
  readonly #runtime: BlockRuntime
  readonly #onBreaker: OnBreaker
  readonly #peers = new Map<string, Peer>()

  constructor(runtime: BlockRuntime, onBreaker: OnBreaker) {
    this.#runtime = runtime
    this.#onBreaker = onBreaker
  }

  /** Returns undefined if there is no instance. Instances in `tried` are chosen only if no other candidate is left. */
  choose(
    instances: ReadonlyMap<string, Instance>,
    { method, path }: { readonly method: string; readonly path: string },
    tried: ReadonlySet<string>,
  ): Chosen | undefined {
    const route = routeOf(method, path)
    const nowMs = this.#runtime.clock.monotonicMs()
    const all = this.#peersOf(instances)
    const well = all.filter((peer) => peer.breaker(route).isPassable(nowMs))
    // If most instances fail, the cause is probably elsewhere, and the healthy ones could not take the whole load.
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

  /** Drops a deregistered instance, and reports that its circuit breakers no longer block calls. */
  #forget({ instance, breakers }: Peer): void {
    this.#peers.delete(instance.id)
    for (const [route, { state }] of breakers)
      if (state !== 'closed') this.#onBreaker(instance, route, 'gone')
  }

  #lessLoaded(peers: readonly Peer[], nowMs: number): Peer | undefined {
    const { random } = this.#runtime
    if (peers.length < 2) return peers[0]
    const at = random.integer(0, peers.length - 1)
    // The offset is at least 1, so the two instances differ.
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
