import type { NodeId } from '../../../foundation/ids.ts'
import type { MemberHealth } from '../../../protocols/placement/member-health.ts'

/** A member is down once the leader has missed it for this long. */
const DOWN_AFTER_MS = 2_000
/** A member must stay up for this long before its downtime is forgotten, so one that flaps is declared dead too. */
const STABLE_MS_MAX = 30_000

interface MemberTimes {
  /** How long this node has missed the member while leading, summed over its terms. */
  silentMs: number
  /** The same, but summed until the member has responded steadily, so that the outages of a crash loop add up. */
  missedMs: number
  steadyMs: number
  downMs: number
  upMs: number
}

/**
 * Decides which members are down and dead. Every node counts how long the record lists a member as down, so a new
 * leader continues the count. The counts are not stored: after a restart of the cluster, each member gets the full time.
 */
export class FailureDetector {
  readonly #deadAfterMs: number
  readonly #stableMs: number
  #times: ReadonlyMap<NodeId, MemberTimes> = new Map()

  constructor(deadAfterMs: number) {
    this.#deadAfterMs = deadAfterMs
    this.#stableMs = Math.min(deadAfterMs, STABLE_MS_MAX)
  }

  /** Counts time during which the cluster had a leader. `heard`, the members that respond, is known only on the leader. */
  advance(
    elapsedMs: number,
    members: readonly NodeId[],
    { down }: MemberHealth,
    heard?: readonly NodeId[],
  ): void {
    this.#times = new Map(
      members.map((node) => [
        node,
        this.#times.get(node) ?? { silentMs: 0, missedMs: 0, steadyMs: 0, downMs: 0, upMs: 0 },
      ]),
    )
    for (const [node, times] of this.#times) {
      if (down.includes(node)) {
        times.downMs += elapsedMs
        times.upMs = 0
        times.silentMs = 0
      } else times.upMs += elapsedMs
      if (times.upMs >= this.#stableMs) times.downMs = 0
      if (heard !== undefined) times.silentMs = heard.includes(node) ? 0 : times.silentMs + elapsedMs
      if (heard?.includes(node) === false) {
        times.missedMs += elapsedMs
        times.steadyMs = 0
      } else times.steadyMs += elapsedMs
      if (times.steadyMs >= this.#stableMs) times.missedMs = 0
    }
  }

  /** Whether the member has been up for as long as it takes to declare one dead. */
  isEstablished(node: NodeId): boolean {
    return (this.#times.get(node)?.upMs ?? 0) >= this.#deadAfterMs
  }

  /** The record that the leader should commit next. It omits members that were removed. */
  verdict(health: MemberHealth): MemberHealth {
    const down: NodeId[] = []
    const dead: NodeId[] = []
    for (const [node, { silentMs, missedMs, downMs, upMs }] of this.#times) {
      const isDown =
        silentMs > 0 && (health.down.includes(node) || Math.max(silentMs, missedMs) >= DOWN_AFTER_MS)
      const isDead = health.dead.includes(node)
        ? silentMs > 0 || upMs < this.#stableMs
        : isDown && downMs >= this.#deadAfterMs && !health.isPaused
      if (isDown) down.push(node)
      if (isDead) dead.push(node)
    }
    const zones = Object.entries(health.zones).filter(([node]) => this.#times.has(Number(node) as NodeId))
    return { ...health, down, dead, zones: Object.fromEntries(zones) }
  }
}
