import type { Simulation } from '../../../runtime/simulated/simulation.ts'
import { CommittedChanges } from '../invariants/committed-changes.ts'
import { BrokenInvariant, type Invariant } from '../invariants/invariant.ts'
import { KeptLeases } from '../invariants/kept-leases.ts'
import { LogTime } from '../invariants/log-time.ts'
import type { Scenario } from '../scenario.ts'
import { Acknowledged } from './acknowledged.ts'
import { EXPIRY_TTL_MS_MAX, ExpiryClient, LeaseTimes } from './expiry-client.ts'
import { WatchingProcess } from './watching-process.ts'

/**
 * How long a lease or key may outlive its TTL while the cluster has a leader. This leaves time for the expiry to be
 * noticed, proposed and committed, even across a leader change.
 */
const GONE_WITHIN_MS = 5_000

export type ChurnCounts = {
  readonly watchesReopened: number
  readonly watchesCompacted: number
  readonly leasesGranted: number
  readonly leasesExpired: number
  readonly keysExpired: number
}

/** Runs watches, leases and keys with a TTL alongside the main load, and checks their invariants. */
export class Churn {
  readonly truth: CommittedChanges
  readonly acknowledged = new Acknowledged()
  readonly invariants: readonly Invariant[]
  readonly expiryClients: ExpiryClient[] = []
  readonly #world: Simulation
  readonly #scenario: Scenario
  readonly #leases: KeptLeases
  readonly #watchers: WatchingProcess[] = []
  #askedMs: number | undefined

  constructor(world: Simulation, scenario: Scenario) {
    this.#world = world
    this.#scenario = scenario
    this.#leases = new KeptLeases(world, scenario.expiry.clientCount > 0)
    const { stateMachine } = scenario.storage
    this.truth = new CommittedChanges({ ...stateMachine, events: this.#leases })
    const { expected } = this.truth
    this.invariants = [
      this.truth,
      new LogTime(
        () => world.nowMs,
        () => expected.logTimeMs,
      ),
    ]
  }

  get counts(): ChurnCounts {
    const { granted, expired, keysExpired } = this.#leases.counts
    const sum = (of: 'reopened' | 'compacted') =>
      this.#watchers.reduce((all, { counts }) => all + counts[of], 0)
    return {
      watchesReopened: sum('reopened'),
      watchesCompacted: sum('compacted'),
      leasesGranted: granted,
      leasesExpired: expired,
      keysExpired,
    }
  }

  start(addresses: readonly string[]): void {
    const from = (i: number) => addresses.map((_, n) => addresses[(n + i) % addresses.length]!)
    const { watchers, expiry, faultPhaseMs } = this.#scenario
    for (const [i, plan] of watchers.entries()) {
      const [truth, acknowledged] = [this.truth, this.acknowledged]
      this.#watchers.push(
        new WatchingProcess(this.#world, `watcher ${i}`, from(i), truth, acknowledged, plan),
      )
    }
    const shared = {
      truth: this.truth,
      leases: this.#leases,
      acknowledged: this.acknowledged,
      times: new LeaseTimes(),
    }
    for (let i = 0; i < expiry.clientCount; i++) {
      const parts = { ...shared, addresses: from(i) }
      this.expiryClients.push(new ExpiryClient(this.#world, `holder ${i}`, parts, expiry, faultPhaseMs))
    }
  }

  /** Crashes the lease holders, and lets the watchers catch up. */
  end(): void {
    for (const client of this.expiryClients) client.end()
    for (const watcher of this.#watchers) watcher.hurry()
  }

  /**
   * Whether all leases and keys with a TTL have expired, and all watchers have caught up. The first read starts the
   * deadline for that expiry. So read it only after calling `end` and stopping the main workload, whose workers would
   * keep renewing their leases.
   */
  get isOver(): boolean {
    const { leases, isStill } = this.truth.expected
    this.#askedMs ??= this.#world.nowMs
    if (!isStill) {
      // Base the deadline on the longest TTL of any remaining lease, because the main workload may use TTLs above
      // `EXPIRY_TTL_MS_MAX`.
      const ttls = [...leases.values()].map(({ ttlMs }) => ttlMs)
      // A key is not overdue before its own TTL has passed.
      if (leases.size === 0) ttls.push(this.truth.expected.shortestTtlMs)
      const goneMs = this.#askedMs + Math.max(EXPIRY_TTL_MS_MAX, ...ttls) + GONE_WITHIN_MS
      if (this.#world.nowMs <= goneMs) return false
      throw this.#world.failure(new BrokenInvariant('expired leases and keys are removed', this.unfinished!))
    }
    return this.#watchers.every(({ isAtEnd }) => isAtEnd)
  }

  /** Whether a watcher is behind, but has consumed a change within the last second. */
  get isCatchingUp(): boolean {
    return this.#watchers.some(
      ({ isAtEnd, lastChangeMs }) => !isAtEnd && lastChangeMs > this.#world.nowMs - 1_000,
    )
  }

  /**
   * Describes how some watcher's local copy of its range differs from the stored rows; undefined if all copies match.
   * Read it only after the watchers have caught up.
   */
  get wrongCopy(): string | undefined {
    for (const watcher of this.#watchers) {
      const problem = watcher.differsFrom(this.truth.expected.rows)
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /**
   * Describes the leases and keys that have not expired yet, or else the watchers that have not caught up; undefined if
   * there are none.
   */
  get unfinished(): string | undefined {
    const { rows, leases, isStill } = this.truth.expected
    if (!isStill) {
      const timed = [...rows].filter(([, { expiresAtMs }]) => expiresAtMs < Number.POSITIVE_INFINITY)
      return `leases ${[...leases.keys()].join(' ')} and keys ${timed.map(([key]) => key).join(' ')} still exist`
    }
    const behind = this.#watchers.filter(({ isAtEnd }) => !isAtEnd)
    return behind.length === 0 ? undefined : `${behind.map(({ name }) => name).join(' ')} did not finish`
  }
}
