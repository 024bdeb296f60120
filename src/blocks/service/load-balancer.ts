import type { BlockRuntime } from '../core/block-context.ts'
import { Breaker, type BreakerState, type CallOutcome } from './policy/breaker.ts'
import { routeOf } from './route.ts'
import type { Instance } from './service-rows.ts'

const ROUTES_MAX = 200
const OTHER_ROUTES = 'other'
/** The time constant with which a latency sample decays. */
const DECAY_MS = 2_000
/** The minimum latency recorded for a failure. Otherwise an instance that fails fast would attract every call. */
const FAILURE_PENALTY_MS = 1_000
const INITIAL_LATENCY_MS = 1

/** The load and the per-route circuit breakers of one instance, as this process sees them. */
class Peer {
  readonly instance: Instance
  readonly breakers = new Map<string, Breaker>()
  inFlight = 0
  #averageMs = INITIAL_LATENCY_MS
  #measuredMs = 0

  constructor(instance: Instance) {
    this.instance = instance
  }

  /** The expected latency of the next call: the decayed average latency, multiplied by the calls in flight. */
  load(nowMs: number): number {
    const weight = Math.exp(-(nowMs - this.#measuredMs) / DECAY_MS)
    return (this.inFlight + 1) * (INITIAL_LATENCY_MS + (this.#averageMs - INITIAL_LATENCY_MS) * weight)
  }

  measure(latencyMs: number, nowMs: number): void {
    // Peak EWMA: a slow response raises the average immediately, and a fast one lowers it gradually.
    const weight = Math.exp(-(nowMs - this.#measuredMs) / DECAY_MS) * 0.8
    this.#averageMs = Math.max(latencyMs, this.#averageMs * weight + latencyMs * (1 - weight))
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
export interface SelectedInstance {
  readonly instance: Instance
  end(end: CallOutcome): void
}

type OnBreaker = (instance: Instance, route: string, state: BreakerState | 'gone') => void

/**
 * A client-side load balancer. It picks the less loaded of two random instances (power of two choices), and skips
 * instances whose circuit breaker is open.
 */
export class LoadBalancer {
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
  ): SelectedInstance | undefined {
    const route = routeOf(method, path)
    const nowMs = this.#runtime.clock.monotonicMs()
    const all = this.#peersOf(instances)
    const healthy = all.filter((peer) => peer.breaker(route).wouldAdmit(nowMs))
    // If more than half of the instances have an open circuit breaker, ignore the breakers and use every instance. So
    // widespread a failure probably has an external cause, and the few healthy instances could not take the whole load.
    const candidates = healthy.length * 2 < all.length ? all : healthy
    const untried = candidates.filter(({ instance }) => !tried.has(instance.id))
    const peer = this.#lessLoaded(untried.length > 0 ? untried : candidates, nowMs)
    return peer && this.#startCall(peer, route, nowMs)
  }

  #peersOf(instances: ReadonlyMap<string, Instance>): readonly Peer[] {
    for (const [id, peer] of this.#peers) if (!instances.has(id)) this.#remove(peer)
    for (const [id, instance] of instances) if (!this.#peers.has(id)) this.#peers.set(id, new Peer(instance))
    return [...this.#peers.values()]
  }

  /** Drops a deregistered instance, and reports that its circuit breakers no longer block calls. */
  #remove({ instance, breakers }: Peer): void {
    this.#peers.delete(instance.id)
    for (const [route, { state }] of breakers)
      if (state !== 'closed') this.#onBreaker(instance, route, 'gone')
  }

  #lessLoaded(peers: readonly Peer[], nowMs: number): Peer | undefined {
    const { random } = this.#runtime
    if (peers.length < 2) return peers[0]
    const index = random.integer(0, peers.length - 1)
    // Pick the second instance at a random nonzero offset from the first, so that the two differ.
    const second = peers[(index + random.integer(1, peers.length - 1)) % peers.length]!
    const first = peers[index]!
    return second.load(nowMs) < first.load(nowMs) ? second : first
  }

  #startCall(peer: Peer, route: string, startMs: number): SelectedInstance {
    const breaker = peer.breaker(route)
    const reportIfChanged = (before: BreakerState): void => {
      const isRegistered = this.#peers.get(peer.instance.id) === peer
      if (isRegistered && breaker.state !== before) this.#onBreaker(peer.instance, route, breaker.state)
    }
    const before = breaker.state
    const permit = breaker.enter(startMs)
    reportIfChanged(before)
    peer.inFlight++
    return {
      instance: peer.instance,
      end: (end) => {
        const nowMs = this.#runtime.clock.monotonicMs()
        peer.inFlight--
        const during = breaker.state
        breaker.leave(permit, nowMs, end)
        reportIfChanged(during)
        if (end !== 'aborted') {
          const latencyMs = nowMs - startMs
          peer.measure(end === 'failure' ? Math.max(latencyMs, FAILURE_PENALTY_MS) : latencyMs, nowMs)
        }
      },
    }
  }
}
