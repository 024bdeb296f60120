import type { RaftEvent } from '../../../../protocols/raft/event.ts'
import type { Timer } from '../../../../runtime/runtime.ts'
import { SHARED_LEASES_VERSION } from '../../../wire/protocol-version.ts'
import type { GroupParts } from '../group-dependencies.ts'

/** A partition rests when nothing has happened for so many election timeouts. */
const IDLE_TIMEOUTS = 2

/** The timer of a group's core. An idle partition has none: it rests, and the node's `CoalescedHeartbeats` speak and listen for it. */
export class TickTimer {
  readonly #parts: GroupParts
  readonly #step: (event: RaftEvent) => void
  readonly #isPartition: boolean
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY
  #busyMs = 0
  #isResting = false

  constructor(parts: GroupParts, step: (event: RaftEvent) => void) {
    this.#parts = parts
    this.#step = step
    this.#isPartition = parts.stateMachine.ownedRange.isPartition === true
  }

  /** Timers are cheap to keep and dear to replace: a later deadline waits for the earlier timer to fire. */
  tickAt(atMs: number): void {
    if (this.#timer !== undefined && this.#timerAtMs <= atMs) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#parts.runtime.timer(Math.max(0, atMs - this.#nowMs()), () => {
      this.#timer = undefined
      const { id, raft, heartbeats } = this.#parts
      const wake = () => this.#wake()
      this.#isResting = this.#isIdle()
        ? heartbeats.add(id, raft, wake)
        : heartbeats.addFollower(id, raft, wake)
      if (!this.#isResting) this.#step({ type: 'tick', nowMs: this.#nowMs() })
    })
  }

  /** Tells the core what the beats have heard, before it judges anybody's silence. */
  before(event: RaftEvent): void {
    if (!this.#isPartition) return
    const type = event.type === 'message' ? event.message.type : event.type
    if (type === 'tick' || type === 'vote-request' || type === 'campaign') this.#hearLeader(event.nowMs)
    if (type === 'tick' || type === 'heard' || type === 'compact' || type === 'heartbeat-response') return
    this.#busyMs = event.nowMs
    if (this.#isResting) this.#wake()
  }

  close(): void {
    this.#timer?.cancel()
    if (this.#isResting) this.#parts.heartbeats.remove(this.#parts.id)
  }

  #isIdle(): boolean {
    const { raft, stateMachine, electionTimeoutMs } = this.#parts
    if (!this.#isPartition || stateMachine.protocolVersion < SHARED_LEASES_VERSION) return false
    return this.#nowMs() - this.#busyMs > IDLE_TIMEOUTS * electionTimeoutMs && raft.isSettled
  }

  #hearLeader(nowMs: number): void {
    const { id, raft, heartbeats } = this.#parts
    const atMs = heartbeats.leaderHeardMs(id, raft)
    if (atMs !== undefined) this.#step({ type: 'heard', nowMs, from: raft.leader!, atMs })
  }

  #wake(): void {
    const { id, heartbeats } = this.#parts
    const nowMs = this.#nowMs()
    this.#isResting = false
    this.#busyMs = nowMs
    for (const [from, atMs] of heartbeats.remove(id)) this.#step({ type: 'heard', nowMs, from, atMs })
    this.#hearLeader(nowMs)
    this.tickAt(nowMs)
  }

  #nowMs(): number {
    return this.#parts.runtime.clock.monotonicMs()
  }
}
