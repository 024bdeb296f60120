import { type GroupId, NODE_ID_MAX, type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { RaftConfig } from '../../../../protocols/raft/config.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import type { Endpoint } from '../../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type {
  CoalescedHeartbeatEnvelope,
  QuiescentGroup,
} from '../../../wire/envelope/coalesced-heartbeat.ts'
import type { Router } from '../../dispatcher/router.ts'

/** Both in election timeouts. Waking the process is what a beat costs, so they are rarer than heartbeats. */
const INTERVAL = 0.25
const SILENCE = 0.6

interface CoalescedHeartbeatsParts extends Pick<RaftConfig, 'electionTimeoutMs'> {
  readonly runtime: Runtime
  readonly router: Router
  /** Asks for a turn, at whose end envelopes leave. */
  readonly wake: () => void
}

interface Sleeper extends QuiescentGroup {
  readonly wake: () => void
}

/** The resting partitions between this node and another one, in one direction. */
interface Pair<Resting> {
  readonly resting: Map<GroupId, Resting>
  list: number
  heardMs: number
}

/** One beat to each node, in place of the heartbeats of all partitions that rest. See `partitions/DESIGN.md`. */
export class CoalescedHeartbeats {
  readonly #parts: CoalescedHeartbeatsParts
  readonly #followers = new Map<NodeId, Pair<Sleeper> & { confirmed: number }>()
  readonly #leaders = new Map<NodeId, Pair<QuiescentGroup>>()
  /** Followers here that have no timer of their own. */
  readonly #waiting = new Map<GroupId, { readonly raft: Raft; readonly wake: () => void }>()
  #timer: Timer | undefined

  constructor(parts: CoalescedHeartbeatsParts) {
    this.#parts = parts
  }

  /** Speaks for a leader from now on, and wakes it when a follower is silent or has restarted. False if one is silent already. */
  add(group: GroupId, { term, lastIndex: index, progress }: Raft, wake: () => void): boolean {
    if (progress.some(({ lastHeardMs }) => this.#isLongAgo(lastHeardMs))) return false
    for (const { id, lastHeardMs: heardMs } of progress) {
      const follower = this.#followers.get(id) ?? { resting: new Map(), list: 0, confirmed: 0, heardMs }
      this.#followers.set(id, follower)
      follower.resting.set(group, { group, term, index, wake })
      follower.list = this.#parts.runtime.random.id()
    }
    this.#beatLater()
    return true
  }

  /** Keeps watch for a follower, and wakes it when beats no longer speak for its leader. False if they do not now. */
  addFollower(group: GroupId, raft: Raft, wake: () => void): boolean {
    if (!this.#speaksFor(group, raft)) return false
    this.#waiting.set(group, { raft, wake })
    this.#beatLater()
    return true
  }

  /** Returns when each of its followers answered last. */
  remove(group: GroupId): ReadonlyMap<NodeId, number> {
    this.#waiting.delete(group)
    const heardMs = new Map<NodeId, number>()
    for (const [node, follower] of this.#followers) {
      if (!follower.resting.delete(group)) continue
      heardMs.set(node, follower.heardMs)
      follower.list = this.#parts.runtime.random.id()
      if (follower.resting.size === 0) this.#followers.delete(node)
    }
    return heardMs
  }

  /** When a beat last spoke for the leader of this follower. It never does for a follower that lacks something. */
  leaderHeardMs(group: GroupId, { leader, term, commitIndex }: Raft): number | undefined {
    const pair = leader === undefined ? undefined : this.#leaders.get(leader)
    const resting = pair?.resting.get(group)
    return resting?.term === term && resting.index === commitIndex ? pair?.heardMs : undefined
  }

  receive(from: Endpoint, envelope: CoalescedHeartbeatEnvelope): void {
    if (from > NODE_ID_MAX) return
    const [node, { list }, heardMs] = [nodeId(from), envelope, this.#nowMs()]
    if (envelope.type === 'coalesced-heartbeat-response') return this.#answered(node, list)
    if (envelope.resting.length > 0) {
      const resting = new Map(envelope.resting.map((one) => [one.group, one]))
      // They take along when the old list was last heard.
      for (const [group, { raft, wake }] of this.#waiting)
        if (raft.leader === node && !resting.has(group)) wake()
      this.#leaders.set(node, { resting, list, heardMs })
    }
    const leader = this.#leaders.get(node)
    if (leader?.list === list) leader.heardMs = heardMs
    this.#parts.router.beat(node, { type: 'coalesced-heartbeat-response', list: leader?.list ?? 0 })
  }

  #answered(node: NodeId, list: number): void {
    const follower = this.#followers.get(node)
    if (follower === undefined) return
    follower.heardMs = this.#nowMs()
    follower.confirmed = list
    // It has restarted, and only heartbeats tell it who leads.
    if (list === 0) for (const { wake } of follower.resting.values()) wake()
  }

  #beatLater(): void {
    const { runtime, router, electionTimeoutMs } = this.#parts
    if (this.#followers.size === 0 && this.#waiting.size === 0) return
    this.#timer ??= runtime.timer(INTERVAL * electionTimeoutMs, () => {
      this.#timer = undefined
      for (const [node, { resting, list, confirmed, heardMs }] of this.#followers) {
        if (this.#isLongAgo(heardMs)) for (const { wake } of resting.values()) wake()
        else
          router.beat(node, {
            type: 'coalesced-heartbeat',
            list,
            resting: confirmed === list ? [] : [...resting.values()],
          })
      }
      for (const [group, { raft, wake }] of this.#waiting) if (!this.#speaksFor(group, raft)) wake()
      this.#parts.wake()
      this.#beatLater()
    })
  }

  #speaksFor(group: GroupId, raft: Raft): boolean {
    return !this.#isLongAgo(this.leaderHeardMs(group, raft) ?? Number.NEGATIVE_INFINITY)
  }

  #isLongAgo(heardMs: number): boolean {
    return this.#nowMs() - heardMs > SILENCE * this.#parts.electionTimeoutMs
  }

  #nowMs(): number {
    return this.#parts.runtime.clock.monotonicMs()
  }
}
