import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'
import { PerReplica } from './per-replica.ts'

interface Seen {
  lastMs: number
  durableIndex: number
  /**
   * How long the disk has had pending writes without making progress, excluding time in which the process was paused.
   */
  waitedMs: number
}

/**
 * Tolerance added to the time within which a leader with a hung disk must step down, because it checks its disk only at
 * heartbeats.
 */
const GRACE_MS = 1_000

/**
 * Checks that a leader whose disk hangs steps down within a time limit (a bug of this kind occurred in etcd). Time
 * during which the node's process is paused does not count towards the limit.
 */
export class NoHungLeader implements Invariant {
  readonly name = 'no leader with a hung disk'
  readonly #nowMs: () => number
  readonly #boundMs: number
  readonly #heartbeatIntervalMs: number
  readonly #seen = new PerReplica<Seen>()

  constructor(
    nowMs: () => number,
    raft: { readonly durableProgressTimeoutMs: number; readonly heartbeatIntervalMs: number },
  ) {
    this.#nowMs = nowMs
    this.#boundMs = raft.durableProgressTimeoutMs * 1.01 + GRACE_MS
    this.#heartbeatIntervalMs = raft.heartbeatIntervalMs
  }

  stepped(node: NodeId, group: GroupId, raft: Raft): void {
    const nowMs = this.#nowMs()
    const { durableIndex } = raft
    let seen = this.#seen.get(node, group)
    if (seen === undefined) this.#seen.set(node, group, (seen = { lastMs: nowMs, durableIndex, waitedMs: 0 }))
    const awakeMs = Math.min(nowMs - seen.lastMs, 2 * this.#heartbeatIntervalMs)
    const isWaiting =
      raft.role === 'leader' && durableIndex < raft.lastIndex && durableIndex === seen.durableIndex
    seen.waitedMs = isWaiting ? seen.waitedMs + awakeMs : 0
    seen.lastMs = nowMs
    seen.durableIndex = durableIndex
    if (seen.waitedMs <= this.#boundMs) return
    throw new BrokenInvariant(
      this.name,
      `node ${node} leads, and its disk has finished nothing for ${Math.round(seen.waitedMs)} ms`,
    )
  }

  restarted(node: NodeId): void {
    this.#seen.forget(node)
  }
}
