import { text } from '../../../foundation/bytes.ts'
import { groupId, type NodeId, nodeId } from '../../../foundation/ids.ts'
import {
  type Drain,
  describeLoss,
  type KeyspaceLoss,
  OPERATOR_NEEDED_MS,
  type Removal,
} from '../../../ports/cluster/node-removal.ts'
import { votersOf } from '../../../protocols/partitions/partition-map.ts'
import { nextReplicas } from '../../../protocols/primary/in-sync-replicas.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import { encodeInternalCommit } from '../../wire/command/internal-commit.ts'
import type { ErrorResponse, MemberRequest, Response } from '../../wire/envelope/envelope.ts'
import { type DepartureOperation, encodeReservedOperation } from '../../wire/envelope/reserved-operation.ts'
import { STILL_HANDING_OVER } from '../../wire/peer-errors.ts'
import type { Group } from '../group/group.ts'
import { isDown } from '../group/members/is-down.ts'
import { refusal } from '../group/requests/proposals.ts'
import type { SendRequest } from '../replication/primary/write-placement.ts'
import { replicaRequest } from '../replication/quorum/replica-request.ts'
import type { TransitionStatus } from '../replication/quorum/ring-transition.ts'
import type { OpenRequest, OpenRequests, Reply } from '../routing/open-requests.ts'
import type { Router } from '../routing/router.ts'
import {
  encodeLeavingMembers,
  type LeavingMembers,
  leavingMembersKey,
  staying,
} from '../state-machine/catalog/leaving-members.ts'
import { ReplicaMap } from './replica-map.ts'

const RESPONSE_MS_MAX = 1_000
const RETRY_INTERVAL_MS = 300
/** A caller that waits for a removal repeats its request within this time. */
const REPEAT_MS_MAX = 2_000
/** The number of recent member removals for which the cluster remembers what data was lost. */
const REMOVALS_MAX = 32

interface DataHandoverDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly system: Group
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
  readonly ask: SendRequest
  readonly addressOf: (node: NodeId) => string
  readonly areReplicasMoving: () => boolean
  /** Starts to move the partitions away from a node, and reports those that remain. */
  readonly movePartitions: (node: NodeId, reply: (problem?: string) => void) => void
  /** Cancels `movePartitions`. Moves that have started finish. */
  readonly keepPartitions: (node: NodeId) => void
  /** Reports the split keyspaces in which some partition would have no reachable majority without this node. */
  readonly strandedBy: (node: NodeId, reply: (keyspaces: readonly string[]) => void) => void
}

/** Each member's report on its progress in moving replicas; undefined for a member that did not respond. */
type Survey = ReadonlyMap<NodeId, TransitionStatus | undefined>

type Progress =
  | { readonly state: 'done' }
  | { readonly state: 'moving'; readonly keyspaces: readonly string[] }
  /** No handover is possible now. `atRisk` is the data that could be lost if the node were removed anyway. */
  | {
      readonly state: 'blocked'
      readonly reason: string
      readonly advice: string
      readonly atRisk: readonly KeyspaceLoss[]
    }

type Blocked = Extract<Progress, { state: 'blocked' }>

/**
 * Moves every kind of data away from a node before it is drained or removed. Runs on the leader of the cluster, one step per request:
 * the caller repeats its request until the handover is complete. All progress is in the system group, so a new leader continues it.
 */
export class DataHandover {
  readonly replicas: ReplicaMap
  readonly #dependencies: DataHandoverDependencies
  readonly #lastRemovalRequestMs = new Map<NodeId, number>()

  constructor(dependencies: DataHandoverDependencies) {
    this.#dependencies = dependencies
    this.replicas = new ReplicaMap(dependencies.system)
  }

  /** The result of removing `node`. Valid once this node has applied the removal. */
  removalOf(node: NodeId): Removal {
    const recorded = this.#leavingMembers.removals.find((removal) => removal.node === node)
    const lost = recorded?.lost ?? (this.replicas.settings.length === 0 ? [] : null)
    return { lost, weakened: this.replicas.weakenedWithout(node) }
  }

  /**
   * Advances the handover of a member's data. Calls `reply` without an argument if the member may now be removed, and
   * otherwise with the reason why not.
   */
  askToLeave({ node, force }: MemberRequest, reply: (refused?: ErrorResponse) => void): void {
    const { runtime, movePartitions, strandedBy } = this.#dependencies
    this.#lastRemovalRequestMs.set(node, runtime.clock.monotonicMs())
    const afterPartitions = (go: (lost: readonly KeyspaceLoss[]) => void): void => {
      if (!this.#mayHoldPartitions(node)) return go([])
      if (!force)
        return movePartitions(node, (problem) => (problem === undefined ? go([]) : reply(later(problem))))
      strandedBy(node, (names) =>
        go(names.map((keyspace) => ({ keyspace, kind: 'split', extent: 'some-keys' }))),
      )
    }
    const record = (lost: readonly KeyspaceLoss[]): void => {
      const earlier = this.#leavingMembers.removals.filter((removal) => removal.node !== node)
      this.#write({ removals: [...earlier, { node, lost }].slice(-REMOVALS_MAX) }, reply, reply)
    }
    if (this.replicas.settings.length === 0)
      return afterPartitions((lost) => (lost.length === 0 ? reply() : record(lost)))
    this.#step(node, reply, (progress) => {
      const refuse = (blocked: Blocked): void => {
        const advice = `${blocked.advice}, or accept the loss with --force`
        reply(wouldLose(`remove node ${node}`, { ...blocked, advice }))
      }
      if (progress.state === 'blocked' && progress.atRisk.length > 0 && !force) return refuse(progress)
      afterPartitions((stranded) => {
        if (progress.state === 'moving') return reply(stillMoving(node, progress.keyspaces))
        if (progress.state === 'done') return record(stranded)
        // The in-sync sets may have changed while the partitions were checked.
        const lost = this.replicas.lostWith(node)
        if (lost.length > 0 && !force) return refuse({ ...progress, atRisk: lost })
        record([...lost, ...stranded])
      })
    })
  }

  /** Drains a node, cancels a drain or reports on a removal. */
  serve(operation: DepartureOperation, hops: number, timeoutMs: number, open: OpenRequest): void {
    const { system, self, router, wake, addressOf } = this.#dependencies
    const { leader, role, membership } = system.raft
    const reply: Reply = (response) => {
      this.#dependencies.open.finish(open, response)
      wake()
    }
    const node = nodeId(operation.node)
    if (operation.action === 'report') {
      // Report only once this node has applied the removal. The removed node itself is an exception, because it may
      // never apply its own removal.
      const isApplied = node === self || this.replicas.isRemoved(node)
      const behind = `node ${self} has not applied the removal of node ${node} yet: ask again in a moment`
      reply(isApplied ? json(this.removalOf(node)) : later(behind, 20))
    } else if (role !== 'leader') {
      if (hops > 0 || leader === undefined) {
        reply(refusal('not-leader', leader, leader === undefined ? '' : addressOf(leader)))
      } else router.forward(leader, groupId(0), encodeReservedOperation(operation), timeoutMs, open)
      wake()
    } else if (!membersOf(membership).includes(node)) {
      reply(errorResponse('invalid', `node ${node} is not a member: dure member list shows the members`))
    } else if (operation.action === 'drain') this.#drain(node, reply)
    else this.#undoDrain(node, reply)
  }

  get #leavingMembers(): LeavingMembers {
    return this.#dependencies.system.stateMachine.keyspaces.leavingMembers
  }

  /** A learner holds partitions only if it is a demoted voter. */
  #mayHoldPartitions(node: NodeId): boolean {
    const { raft, stateMachine } = this.#dependencies.system
    const partitions = [...stateMachine.keyspaces.maps.values()].flatMap((map) => map.partitions)
    return [raft.membership.voters, ...partitions.map(votersOf)].some((nodes) => nodes.includes(node))
  }

  #drain(node: NodeId, reply: Reply): void {
    const respond = (moving: readonly string[], kept: readonly string[] = []): void => {
      const weakened = kept.length > 0 ? [] : this.replicas.weakenedWithout(node)
      reply(json<Drain>({ moving, kept, weakened }))
    }
    this.#step(node, reply, (progress) => {
      if (progress.state !== 'blocked') return respond(progress.state === 'moving' ? progress.keyspaces : [])
      if (progress.atRisk.length > 0) return reply(wouldLose(`drain node ${node}`, progress))
      respond([], [...this.replicas.leaderlessOn(node), ...this.replicas.primariesOn(node)])
    })
  }

  #undoDrain(node: NodeId, reply: Reply): void {
    const done = (): void => reply(json<Drain>({ moving: [], kept: [], weakened: [] }))
    this.#whenCurrent(reply, () => {
      const { runtime, keepPartitions } = this.#dependencies
      const requestedMs = this.#lastRemovalRequestMs.get(node) ?? Number.NEGATIVE_INFINITY
      // The next request of that caller would start the handover again.
      if (runtime.clock.monotonicMs() - requestedMs < REPEAT_MS_MAX)
        return reply(
          later(`a removal of node ${node} is running: stop that command first. Nothing was changed`),
        )
      keepPartitions(node)
      const { leaving, handedOver } = this.#leavingMembers
      if (!leaving.includes(node)) return done()
      const others = (nodes: readonly NodeId[]) => nodes.filter((other) => other !== node)
      this.#write({ leaving: others(leaving), handedOver: others(handedOver) }, reply, done)
    })
  }

  /** Starts the handover if it can complete, or reports its progress. */
  #step(node: NodeId, fail: (error: ErrorResponse) => void, done: (progress: Progress) => void): void {
    this.#survey((survey) =>
      this.#whenCurrent(fail, () => {
        const { runtime, system, areReplicasMoving } = this.#dependencies
        const { leaving, handedOver } = this.#leavingMembers
        const others = system.raft.membership.voters.filter((other) => other !== node)
        const leaderless = this.replicas.leaderlessOn(node)
        const primaries = this.replicas.primariesOn(node)
        const keyspaces = [...leaderless, ...primaries]
        if (others.every((other) => leaving.includes(other))) {
          const problem = `node ${node} is the last voter that is not drained, so no node can take over its data`
          return fail(
            errorResponse('invalid', `${problem}: add a node, or undo another drain. Nothing was changed`),
          )
        }
        if (handedOver.includes(node) && keyspaces.length === 0) return done({ state: 'done' })
        const slow = [...survey.keys()].find(
          (member) => !survey.get(member) && !isDown(runtime, system.raft, member),
        )
        if (slow !== undefined)
          return fail(later(`node ${slow} did not respond in time: ask again in a moment`))
        const blocked = this.#obstacle(node, survey)
        if (blocked !== undefined) return done(blocked)
        if (!leaving.includes(node)) {
          // Wait until replicas have finished moving before changing the consistent hashing ring again. A restarted
          // node knows only the last stable ring and the current one, so it could not find data placed by a ring in
          // between.
          if (leaderless.length > 0 && areReplicasMoving()) return done({ state: 'moving', keyspaces })
          return this.#write({ leaving: [...leaving, node] }, fail, () =>
            keyspaces.length > 0 ? done({ state: 'moving', keyspaces }) : this.#step(node, fail, done),
          )
        }
        const left = survey.get(node)?.isEmpty ? primaries : keyspaces
        if (left.length > 0) return done({ state: 'moving', keyspaces: left })
        this.#write({ handedOver: [...handedOver, node] }, fail, () => done({ state: 'done' }))
      }),
    )
  }

  #obstacle(node: NodeId, survey: Survey): Progress | undefined {
    const silent = [...survey.keys()].filter((member) => survey.get(member) === undefined)
    if (silent.includes(node)) {
      const atRisk = this.replicas.lostWith(node)
      return { state: 'blocked', reason: 'it does not respond', advice: 'start it', atRisk }
    }
    const blocked = (reason: string, advice: string): Progress => {
      return { state: 'blocked', reason, advice, atRisk: this.replicas.lostWith(node, silent) }
    }
    const awaited = silent.find((member) => this.#isNeeded(member, node))
    if (awaited === undefined) return undefined
    return blocked(`node ${awaited} does not respond`, `start or remove node ${awaited} first`)
  }

  /** Whether the handover from `node` cannot complete without `member`. */
  #isNeeded(member: NodeId, node: NodeId): boolean {
    const { raft, stateMachine } = this.#dependencies.system
    const { primaries, memberHealth: health } = stateMachine.keyspaces
    if (this.replicas.leaderlessOn(node).length > 0 && !health.dead.includes(member)) return true
    const members = staying(membersOf(raft.membership), this.#leavingMembers).filter(
      (other) => other !== node,
    )
    return this.replicas.primariesOn(node).some((name) => {
      const copies = primaries.placementOf(name)!.copies.map(nodeId)
      return nextReplicas(copies, { members, health, count: primaries.settings.get(name)!.copies }).includes(
        member,
      )
    })
  }

  #survey(done: (survey: Survey) => void): void {
    const { system, self, router, open, ask, wake } = this.#dependencies
    const members = membersOf(system.raft.membership)
    const survey = new Map<NodeId, TransitionStatus | undefined>()
    const request = replicaRequest('standing', [])
    for (const member of members) {
      const onResponse: Reply = (response) => {
        const row = response.status === 'rows' ? response.rows[0] : undefined
        survey.set(member, row && (JSON.parse(text(row.value)) as TransitionStatus))
        if (survey.size === members.length) done(survey)
      }
      if (member === self) ask(request, RESPONSE_MS_MAX, onResponse)
      else router.forward(member, groupId(0), request, RESPONSE_MS_MAX, open.add(onResponse, RESPONSE_MS_MAX))
    }
    wake()
  }

  /** Calls `go` after a linearizable read, which ensures that a new leader has applied the latest replica placement. */
  #whenCurrent(fail: (error: ErrorResponse) => void, go: () => void): void {
    const { ask, system } = this.#dependencies
    ask({ kind: 'get', key: leavingMembersKey, consistency: 'strong' }, RESPONSE_MS_MAX, (response) => {
      if (response.status === 'value' && system.raft.role === 'leader') go()
      else fail(later('the leader of the cluster is changing: ask again in a moment'))
    })
  }

  /** Updates the row that lists the leaving members, provided that it has not changed since this node applied it. */
  #write(change: Partial<LeavingMembers>, fail: (error: ErrorResponse) => void, done: () => void): void {
    const { ask, system } = this.#dependencies
    const next = { ...this.#leavingMembers, ...change }
    const members = (nodes: readonly NodeId[]) => nodes.filter((node) => !this.replicas.isRemoved(node))
    const value = encodeLeavingMembers({
      ...next,
      leaving: members(next.leaving),
      handedOver: members(next.handedOver),
    })
    const command = encodeInternalCommit({
      comparisons: [{ key: leavingMembersKey, version: system.stateMachine.get(leavingMembersKey).version }],
      operations: [{ kind: 'put', key: leavingMembersKey, value }],
    })
    ask({ kind: 'command', command }, RESPONSE_MS_MAX, (response) => {
      if (response.status === 'command' && response.result.kind === 'committed') return done()
      const problem = response.status === 'error' ? response.message : 'another handover changed it first'
      fail(later(`the progress of the handover was not recorded (${problem}): ask again in a moment`))
    })
  }
}

const json = <Result>(result: Result): Response => ({ status: 'json', json: JSON.stringify(result) })

const later = (message: string, retryAfterMs = RETRY_INTERVAL_MS): ErrorResponse =>
  errorResponse('unavailable', message, { retryable: true, retryAfterMs })

const stillMoving = (node: NodeId, keyspaces: readonly string[]): ErrorResponse =>
  later(
    `node ${node} ${STILL_HANDING_OVER} ${keyspaces.join(', ')} and is not removed yet: ask again, or cancel with dure member drain ${node} --undo`,
  )

const wouldLose = (asked: string, { reason, advice, atRisk }: Blocked) =>
  later(
    `asked to ${asked}, which cannot hand over its data because ${reason}. Without it the cluster could lose: ${atRisk.map(describeLoss).join('; ')}. To proceed, ${advice}. Nothing was changed`,
    OPERATOR_NEEDED_MS,
  )
