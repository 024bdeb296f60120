import { equalBytes } from '../../../foundation/bytes.ts'
import type { Replacement } from '../../../protocols/placement/choose-replicas.ts'
import {
  encodeMemberHealth,
  type MemberHealth,
  memberHealthKey,
} from '../../../protocols/placement/member-health.ts'
import { isJoint, membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { FollowerProgress } from '../../../protocols/raft/raft.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import { encodeInternalCommit } from '../../wire/command/internal-commit.ts'
import type { MaintenanceOperation } from '../../wire/envelope/reserved-operation.ts'
import type { CatchUpWindows } from '../group/catch-up-windows.ts'
import type { Group } from '../group/group.ts'
import { requestVersions } from '../group/members/request-versions.ts'
import { healingDefaults, type NodeOptions } from '../options/node-options.ts'
import type { SendRequest } from '../replication/primary/write-placement.ts'
import type { OpenRequest, OpenRequests, Reply } from '../routing/open-requests.ts'
import type { Router } from '../routing/router.ts'
import { FailureDetector } from './failure-detector.ts'
import { nextVoterSwap } from './next-voter-swap.ts'

const POLL_INTERVAL_MS = 250
/** The interval while this node's zone is not recorded. A new cluster needs the zones soon, and their commits conflict. */
const ANNOUNCE_INTERVAL_MS = 50
/** A member counts as responding for this long after its last message, unless its connection closes. */
const HEARD_MS_MAX = 1_000
const REQUEST_MS_MAX = 2_000

interface HealthMonitorDependencies {
  readonly runtime: Runtime
  readonly options: NodeOptions
  readonly system: Group
  readonly windows: Pick<CatchUpWindows, 'isMakingProgress'>
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
  readonly ask: SendRequest
  readonly areReplicasMoving: () => boolean
}

/**
 * Maintains the `MemberHealth` record. Each node records its own zone. The leader records which members are down and
 * dead, and replaces dead voters. Every decision is a commit of the system group, so a minority never acts.
 */
export class HealthMonitor {
  readonly #dependencies: HealthMonitorDependencies
  readonly #detector: FailureDetector
  #timer: Timer | undefined
  #isRequestInFlight = false

  constructor(dependencies: HealthMonitorDependencies) {
    this.#dependencies = dependencies
    this.#detector = new FailureDetector(
      dependencies.options.healing?.deadAfterMs ?? healingDefaults.deadAfterMs,
    )
    this.#schedulePoll()
  }

  /** Turns maintenance mode on or off. Any node can do so. */
  setMaintenance({ isOn }: MaintenanceOperation, request: OpenRequest): void {
    const reply: Reply = (response) => this.#dependencies.open.finish(request, response)
    request.outcomeOnTimeout = 'unknown'
    const { recordedHealth } = this.#dependencies.system.stateMachine.keyspaces
    this.#write({ ...recordedHealth, isPaused: isOn }, (response) => {
      if (response.status !== 'command') return reply(response)
      if (response.result.kind === 'committed') return reply({ status: 'json', json: '{}' })
      const message = `asked to turn maintenance mode ${isOn ? 'on' : 'off'}, but the state of the members changed meanwhile: ask again`
      reply(errorResponse('unavailable', message, { retryable: true, retryAfterMs: 20 }))
    })
  }

  close(): void {
    this.#timer?.cancel()
  }

  /** Time is counted in polls, so a pause of this process does not count against other members. */
  #schedulePoll(): void {
    const { runtime, system, options } = this.#dependencies
    const isRecorded = system.stateMachine.keyspaces.recordedHealth.zones[options.nodeId] === options.zone
    const intervalMs = isRecorded ? POLL_INTERVAL_MS : ANNOUNCE_INTERVAL_MS
    this.#timer = runtime.timer(intervalMs, () => {
      this.#schedulePoll()
      if (system.raft.leader !== undefined) this.#poll(intervalMs)
    })
  }

  #poll(elapsedMs: number): void {
    const { system, options } = this.#dependencies
    const { raft, stateMachine } = system
    const { recordedHealth: health, hasSelfHealing } = stateMachine.keyspaces
    const members = membersOf(raft.membership).toSorted((a, b) => a - b)
    const decides = raft.role === 'leader' && hasSelfHealing
    const heard = decides ? [raft.id, ...this.#responding.map(({ id }) => id)] : undefined
    this.#detector.advance(elapsedMs, members, health, heard)
    if (this.#isRequestInFlight || !members.includes(raft.id)) return
    if (health.zones[raft.id] !== options.zone) {
      const { [raft.id]: _, ...others } = health.zones
      return this.#record({
        ...health,
        zones: { ...others, ...(options.zone && { [raft.id]: options.zone }) },
      })
    }
    if (!decides) return
    const verdict = this.#detector.verdict(health)
    if (equalBytes(encodeMemberHealth(verdict), encodeMemberHealth(health))) this.#swapVoter()
    else this.#record(verdict)
  }

  /** A new leader starts as if it had just heard from everyone, so a member must also have responded in this term. */
  get #responding(): readonly FollowerProgress[] {
    const { runtime, system, windows } = this.#dependencies
    const sinceMs = runtime.clock.monotonicMs() - HEARD_MS_MAX
    return system.raft.progress.filter(
      ({ id, lastHeardMs, matchIndex, state }) =>
        runtime.network.isReachable(endpoint(id)) &&
        (lastHeardMs > sinceMs || windows.isMakingProgress(id)) &&
        (matchIndex > 0 || state === 'snapshot'),
    )
  }

  get #dueSwap(): Replacement | undefined {
    const { system, areReplicasMoving } = this.#dependencies
    const { id: leader, membership, isChangingMembership } = system.raft
    const { memberHealth: health, leavingMembers } = system.stateMachine.keyspaces
    if (membership.learners.length === 0 || isChangingMembership || isJoint(membership)) return undefined
    const ready = this.#responding
      .filter(({ id, isLearner }) => isLearner && system.raft.isNearlyCaughtUp(id))
      .map(({ id }) => id)
      .filter((node) => !leavingMembers.leaving.includes(node))
    const established = areReplicasMoving() ? [] : ready.filter((node) => this.#detector.isEstablished(node))
    return nextVoterSwap({ leader, voters: membership.voters, ready, established, health })
  }

  /** Promotes and demotes in one joint change, so that the number of voters stays the same even if this leader fails. */
  #swapVoter(): void {
    const { runtime, system, open, router, wake } = this.#dependencies
    const learner = this.#dueSwap?.to
    if (learner === undefined) return
    this.#isRequestInFlight = true
    requestVersions({ id: system.id, open, router }, learner, (versions) =>
      runtime.soon(() => {
        this.#isRequestInFlight = false
        const swap = this.#dueSwap
        if (swap?.to !== learner || (versions?.protocol ?? 0) < system.stateMachine.protocolVersion) return
        const steps = [
          { kind: 'add-voter', node: swap.to },
          { kind: 'add-learner', node: swap.from },
        ] as const
        // If the change fails, the next poll finds it due again.
        system.changeMembership(
          { transition: 'auto', steps },
          open.add(() => {}, REQUEST_MS_MAX),
        )
      }),
    )
    wake()
  }

  #record(health: MemberHealth): void {
    this.#isRequestInFlight = true
    // If the commit fails, the next poll finds the same difference.
    this.#write(health, () => {
      this.#isRequestInFlight = false
    })
  }

  /** Replaces the record, provided that it has not changed since this node applied it. */
  #write(health: MemberHealth, reply: Reply): void {
    const { system, ask } = this.#dependencies
    const command = encodeInternalCommit({
      comparisons: [{ key: memberHealthKey, version: system.stateMachine.get(memberHealthKey).version }],
      operations: [{ kind: 'put', key: memberHealthKey, value: encodeMemberHealth(health) }],
    })
    ask({ kind: 'command', command }, REQUEST_MS_MAX, reply)
  }
}
