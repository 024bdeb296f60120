import type { NodeId } from '../../../../foundation/ids.ts'
import { HybridClock } from '../../../../protocols/clocks/hybrid-clock.ts'
import type { Clock } from '../../../../runtime/clock.ts'
import type { Peers } from './peers.ts'
import { replicaRequest } from './replica-request.ts'

/** How long a measurement of the other nodes' clocks stays valid. Machine clocks drift little within this time. */
const COMPARED_MS_MAX = 30_000
/** The same, until a measurement has been conclusive. */
const UNAGREED_MS_MAX = 1_000
/** A received timestamp that is further in the future than this does not advance this node's hybrid logical clock. */
const AHEAD_MS_MAX = 500

const AHEAD_STAMPS_MAX = 10_000

interface ClusterClockDependencies {
  readonly clock: Clock
  readonly self: NodeId
  readonly members: () => readonly NodeId[]
  readonly peers: Peers
}

/**
 * Issues last-writer-wins timestamps from the median of the nodes' clocks. With local clocks, a node whose clock is
 * wrong would win or lose every write conflict.
 */
export class ClusterClock {
  readonly #dependencies: ClusterClockDependencies
  readonly #hybrid: HybridClock
  /** The median of all nodes' wall clocks minus this node's monotonic clock; undefined until it is first measured. */
  #aheadOfMonotonicMs: number | undefined
  #comparedAtMs = Number.NEGATIVE_INFINITY
  #isAgreed = false
  #waiting: (() => void)[] = []
  /**
   * Recently issued timestamps that are ahead of this node's clock. They are remembered to avoid issuing one twice,
   * which could happen when two concurrent writes must both be newer than the same future timestamp.
   */
  readonly #ahead = new Set<number>()

  constructor(dependencies: ClusterClockDependencies) {
    this.#dependencies = dependencies
    this.#hybrid = new HybridClock(() => this.#nowMs())
  }

  /** Whether a measurement has been conclusive since this node started. */
  get isAgreed(): boolean {
    return this.#isAgreed
  }

  /** Whether this node has a recent measurement of the other nodes' clocks. */
  get isCompared(): boolean {
    const ageMs = this.#dependencies.clock.monotonicMs() - this.#comparedAtMs
    return ageMs < (this.#isAgreed ? COMPARED_MS_MAX : UNAGREED_MS_MAX)
  }

  /** Calls `go` once this node has a recent measurement of the other nodes' clocks, which is usually at once. */
  whenCompared(go: () => void): void {
    if (this.isCompared) return go()
    this.#waiting.push(go)
    if (this.#waiting.length === 1) this.#compare()
  }

  /**
   * Issues a write timestamp that is greater than `newerThan` and than every timestamp that this node has issued or
   * seen. No two members issue the same timestamp, because each uses a different remainder modulo (member count + 1).
   */
  stamp(newerThan = 0): number {
    this.sees(newerThan)
    const members = this.#dependencies.members()
    const isOwn = (stamp: number): boolean =>
      stamp % (members.length + 1) === members.indexOf(this.#dependencies.self) + 1
    let stamp = this.#hybrid.tick()
    while (!isOwn(stamp)) stamp = this.#hybrid.tick()
    if (stamp <= newerThan) stamp = newerThan + 1
    else if (!this.#ahead.has(stamp)) return stamp
    while (this.#ahead.has(stamp) || !isOwn(stamp)) stamp++
    const [oldest] = this.#ahead
    if (this.#ahead.size === AHEAD_STAMPS_MAX) this.#ahead.delete(oldest!)
    this.#ahead.add(stamp)
    return stamp
  }

  /** Makes this node's later timestamps newer than this one, unless it is implausibly far ahead. */
  sees(stamp: number): void {
    if (stamp > this.#hybrid.time && this.isPlausible(stamp)) this.#hybrid.receive(stamp)
  }

  isPlausible(stamp: number): boolean {
    return HybridClock.wallMs(stamp) <= this.#nowMs() + AHEAD_MS_MAX
  }

  /** The wall time by the median of all nodes' clocks. */
  get wallMs(): number {
    return this.#nowMs()
  }

  #nowMs(): number {
    const { clock } = this.#dependencies
    return Math.max(
      0,
      clock.monotonicMs() + (this.#aheadOfMonotonicMs ?? clock.wallMs() - clock.monotonicMs()),
    )
  }

  #compare(): void {
    const { clock, self, members, peers } = this.#dependencies
    const found: number[] = [clock.wallMs() - clock.monotonicMs()]
    const others = members().filter((node) => node !== self)
    let missing = others.length
    const median = (): number => {
      found.sort((left, right) => left - right)
      // With an even number of clocks, take the lower of the middle two. A fast clock is the greater risk, because a
      // write with a future timestamp wins against later writes.
      return found[(found.length - 1) >> 1]!
    }
    // Let waiting writes proceed after a short time even if a node has not reported its clock, since it may have
    // failed. Until all nodes have responded, the previous median is used.
    const resume = peers.onceOrSoon(() => {
      this.#aheadOfMonotonicMs ??= median()
      this.#comparedAtMs = clock.monotonicMs()
      const waiting = this.#waiting
      this.#waiting = []
      for (const go of waiting) go()
    })
    const done = (): void => {
      this.#isAgreed ||= isConclusive(found, others.length + 1)
      // A median needs three samples to outvote one wrong clock, so fill in for unreachable nodes with the previous
      // median.
      const last = this.#aheadOfMonotonicMs
      while (last !== undefined && others.length >= 2 && found.length < 3) found.push(last)
      this.#aheadOfMonotonicMs = median()
      resume(undefined)
    }
    if (missing === 0) return done()
    for (const node of others) {
      const requestedMs = clock.monotonicMs()
      peers.ask(node, replicaRequest('time', []), (response) => {
        const wallMs = response.rows?.[0]?.version
        if (wallMs !== undefined) found.push(wallMs - (requestedMs + clock.monotonicMs()) / 2)
        if (--missing === 0) done()
      })
    }
  }
}

/** Whether the clocks are a majority. Two that disagree need a third, if there is one, to show which is wrong. */
function isConclusive(clocksMs: readonly number[], voters: number): boolean {
  if (2 * clocksMs.length <= voters) return false
  return clocksMs.length >= Math.min(3, voters) || Math.abs(clocksMs[0]! - clocksMs[1]!) <= AHEAD_MS_MAX
}
