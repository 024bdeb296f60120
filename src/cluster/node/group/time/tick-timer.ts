import type { CatchUpEvent } from '../../../../protocols/raft/catch-up-protocol.ts'
import type { RaftEvent } from '../../../../protocols/raft/event.ts'
import type { Timer } from '../../../../runtime/runtime.ts'
import type { GroupDependencies } from '../group-dependencies.ts'

/**
 * A partition becomes quiescent (stops its own Raft timer and heartbeats) after it has been idle for this many election
 * timeouts.
 */
const IDLE_TIMEOUTS = 2

/**
 * The timer that sends ticks to a group's Raft core. An idle partition is quiescent and has no timer: the node's
 * `CoalescedHeartbeats` send and receive heartbeats for it.
 */
export class TickTimer {
  readonly #dependencies: GroupDependencies
  readonly #step: (event: RaftEvent) => void
  readonly #isPartition: boolean
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY
  #busyMs = 0
  #isQuiescent = false

  constructor(dependencies: GroupDependencies, step: (event: RaftEvent) => void) {
    this.#dependencies = dependencies
    this.#step = step
    this.#isPartition = dependencies.stateMachine.ownedRange.isPartition === true
  }

  /**
   * Schedules a tick no later than `atMs`. If an earlier tick is already scheduled, it is left in place, because
   * replacing a timer is expensive.
   */
  tickAt(atMs: number): void {
    if (this.#timer !== undefined && this.#timerAtMs <= atMs) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#dependencies.runtime.timer(Math.max(0, atMs - this.#nowMs()), () => {
      this.#timer = undefined
      const { id, raft, heartbeats } = this.#dependencies
      const wake = () => this.#wake()
      this.#isQuiescent = this.#isIdle()
        ? heartbeats.add(id, raft, wake)
        : heartbeats.addFollower(id, raft, wake)
      if (!this.#isQuiescent) this.#step({ type: 'tick', nowMs: this.#nowMs() })
    })
  }

  /**
   * Called before a partition's Raft core handles an event. If the event makes the core check whether the leader is
   * alive, the core is first given the leader's latest coalesced heartbeat. The event also wakes a quiescent (idle)
   * partition, unless it is routine: a tick, heartbeat bookkeeping or log compaction.
   */
  before(event: RaftEvent | CatchUpEvent): void {
    if (!this.#isPartition) return
    const type = event.type === 'message' ? event.message.type : event.type
    if (type === 'tick' || type === 'vote-request' || type === 'campaign' || type === 'disconnected')
      this.#replayLeaderHeartbeat(event.nowMs)
    if (type === 'tick' || type === 'heard' || type === 'heartbeat-response') return
    if (type === 'compact' || type === 'archive') return
    this.#busyMs = event.nowMs
    if (this.#isQuiescent) this.#wake()
  }

  close(): void {
    this.#timer?.cancel()
    if (this.#isQuiescent) this.#dependencies.heartbeats.remove(this.#dependencies.id)
  }

  #isIdle(): boolean {
    const { raft, electionTimeoutMs } = this.#dependencies
    if (!this.#isPartition) return false
    return this.#nowMs() - this.#busyMs > IDLE_TIMEOUTS * electionTimeoutMs && raft.isSettled
  }

  #replayLeaderHeartbeat(nowMs: number): void {
    const { id, raft, heartbeats } = this.#dependencies
    const atMs = heartbeats.leaderHeardMs(id, raft)
    if (atMs !== undefined) this.#step({ type: 'heard', nowMs, from: raft.leader!, atMs })
  }

  #wake(): void {
    const { id, heartbeats } = this.#dependencies
    const nowMs = this.#nowMs()
    this.#isQuiescent = false
    this.#busyMs = nowMs
    for (const [from, atMs] of heartbeats.remove(id)) this.#step({ type: 'heard', nowMs, from, atMs })
    this.#replayLeaderHeartbeat(nowMs)
    this.tickAt(nowMs)
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
