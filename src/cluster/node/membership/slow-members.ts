import { type Backoff, backoffMs } from '../../../foundation/backoff.ts'
import { groupId, type NodeId } from '../../../foundation/ids.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import type { Log } from '../../storage/log/log.ts'
import { encodeReservedOperation } from '../../wire/envelope/reserved-operation.ts'
import type { LaggingReplica } from '../../wire/node-status.ts'
import type { Group } from '../group/group.ts'
import type { DiskGuard } from '../options/disk-guard.ts'
import type { OpenRequests, Reply } from '../routing/open-requests.ts'
import type { Router } from '../routing/router.ts'
import type { CatchUp } from './catch-up/catch-up.ts'

const probe = encodeReservedOperation({ type: 'latency' })

const ROUND_MS = 1_000
const RESPONSE_MS_MAX = 2_000
const SLOW_MS_MIN = 30
const SLOW_FACTOR = 4
const ROUNDS = 20
const SLOW_ROUNDS_MIN = 15
/**
 * How long a node still counts as slow after it has become fast. The time grows with each relapse, because leading may
 * be what makes the node slow, and the leadership would then circle forever.
 */
const PROBATION: Backoff = { firstMs: 60_000, factor: 4, maxMs: 4 * 60 * 60_000 }

export interface LatencyReport {
  readonly latencyMs: number
  readonly isSlow: boolean
  readonly mayLead: boolean
  readonly isDiskFull: boolean
  /** Only in a report to a peer, and absent if there are none. See `CatchUp.report`. */
  readonly catchingUp?: readonly LaggingReplica[]
}

interface SlowMembersDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly system: Group
  readonly log: Log
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
  /** Whether this node cannot serve as a leader, however fast it is. */
  readonly isCutOff: () => boolean
  readonly diskGuard: Pick<DiskGuard, 'isFull'>
  /** Called in each round in which this node should not lead. */
  readonly handOver: () => void
  /** The lagging replicas travel with the reports, so that they need no messages of their own. */
  readonly catchUp: () => Pick<CatchUp, 'report' | 'recordReport'>
}

/**
 * Decides whether this node is too slow to lead, and learns the same of the others. In each round it measures what a
 * commit would cost here: the delay of its event loop, a round trip to the nearest peer, and a log sync. It is slow if,
 * in most recent rounds, that exceeded both `SLOW_MS_MIN` and `SLOW_FACTOR` times the median of its peers.
 */
export class SlowMembers {
  readonly #dependencies: SlowMembersDependencies
  /** The reports of the peers that responded to their last probe. */
  readonly #peers = new Map<NodeId, LatencyReport>()
  #latencyMs = 0
  /** For each recent round, whether this node was slow in it. */
  #rounds: readonly boolean[] = []
  #slowUntilMs = Number.NEGATIVE_INFINITY
  #relapses = 0
  #timer: Timer | undefined

  constructor(dependencies: SlowMembersDependencies) {
    this.#dependencies = dependencies
    this.#schedule()
  }

  get report(): LatencyReport {
    const { runtime, isCutOff, diskGuard } = this.#dependencies
    const isSlow = runtime.clock.monotonicMs() < this.#slowUntilMs
    return {
      latencyMs: this.#latencyMs,
      isSlow,
      mayLead: !isSlow && !isCutOff(),
      isDiskFull: diskGuard.isFull,
    }
  }

  get reportToPeers(): LatencyReport {
    const catchingUp = this.#dependencies.catchUp().report
    return { ...this.report, ...(catchingUp.length > 0 && { catchingUp }) }
  }

  /** Whether this node asks its peers for reports. Of two nodes, each takes part in every commit, whichever leads. */
  get isProbing(): boolean {
    const { self, system } = this.#dependencies
    const peers = membersOf(system.raft.membership).filter((node) => node !== self)
    return peers.length >= 2
  }

  /** The members that count as slow. */
  get all(): readonly NodeId[] {
    return membersOf(this.#dependencies.system.raft.membership).filter((node) => this.of(node)?.isSlow)
  }

  of(node: NodeId): LatencyReport | undefined {
    return node === this.#dependencies.self ? this.report : this.#peers.get(node)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #schedule(): void {
    const { runtime } = this.#dependencies
    // With a fixed interval, the rounds could always miss a periodic pause, such as that of a CPU quota.
    const delayMs = ROUND_MS * (0.75 + runtime.random.next() / 2)
    const dueMs = runtime.clock.monotonicMs() + delayMs
    this.#timer = runtime.timer(delayMs, () => {
      this.#schedule()
      this.#round(dueMs)
    })
  }

  #round(dueMs: number): void {
    const { runtime, self, system, log, router, open, wake, handOver, catchUp } = this.#dependencies
    const peers = membersOf(system.raft.membership).filter((node) => node !== self)
    for (const node of this.#peers.keys()) if (!peers.includes(node)) this.#peers.delete(node)
    if (!this.isProbing) return
    if (!this.report.mayLead) handOver()
    const { lastSyncMs } = log
    // Measure again with an empty record, or one slow sync would count in every round of an idle node.
    if (lastSyncMs > SLOW_MS_MIN / 2) log.append({ group: groupId(0) }, () => {})
    let isFirst = true
    for (const node of peers) {
      const onResponse: Reply = (response) => {
        if (response.status !== 'json') return void this.#peers.delete(node)
        const { catchingUp = [], ...report } = JSON.parse(response.json) as LatencyReport
        this.#peers.set(node, report)
        catchUp().recordReport(node, catchingUp)
        if (isFirst) this.#record(runtime.clock.monotonicMs() - dueMs + lastSyncMs)
        isFirst = false
      }
      router.forward(node, groupId(0), probe, RESPONSE_MS_MAX, open.add(onResponse, RESPONSE_MS_MAX))
    }
    wake()
  }

  #record(latencyMs: number): void {
    this.#latencyMs = latencyMs
    const others = [...this.#peers.values()].map((peer) => peer.latencyMs).sort((a, b) => a - b)
    const limitMs = Math.max(SLOW_MS_MIN, SLOW_FACTOR * others[others.length >> 1]!)
    this.#rounds = [...this.#rounds, latencyMs > limitMs].slice(-ROUNDS)
    if (this.#rounds.filter(Boolean).length < SLOW_ROUNDS_MIN) return
    const nowMs = this.#dependencies.runtime.clock.monotonicMs()
    const fastForMs = nowMs - this.#slowUntilMs
    if (fastForMs >= 0) this.#relapses = fastForMs > PROBATION.maxMs ? 0 : this.#relapses + 1
    this.#slowUntilMs = nowMs + backoffMs(PROBATION, this.#relapses)
  }
}
