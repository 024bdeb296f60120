import { assert, unreachable } from '../../../../foundation/assert.ts'
import type { LogIndex, NodeId, Term } from '../../../../foundation/ids.ts'
import type { RefusalReason } from '../../../../protocols/raft/effect.ts'
import type { HostedRaft } from '../../../../protocols/raft/hosted-raft.ts'
import type { MembershipChange } from '../../../../protocols/raft/membership.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { ErrorResponse, MemberRequest, Response } from '../../../wire/envelope/envelope.ts'
import type { OpenRequest, OpenRequests } from '../../routing/open-requests.ts'
import type { StateMachine } from '../../state-machine/state-machine.ts'
import { refusal } from '../requests/proposals.ts'
import { decideMembership, type LeaderView } from './decide-membership.ts'
import { isDown } from './is-down.ts'
import type { Versions } from './request-versions.ts'

/** How long a membership request waits for the previous membership change to finish before it is rejected. */
const WAIT_MS_MAX = 500
/** A voter that lags by more entries is the last choice when the leadership is handed over. */
const LAG_ENTRIES_MAX = 1_000

export interface MemberRequestDependencies {
  readonly runtime: Runtime
  readonly open: OpenRequests
  readonly raft: HostedRaft
  readonly stateMachine: StateMachine
  readonly electionTimeoutMs: number
  readonly addressOf: (node: NodeId) => string
  /** Whether replicas of leaderless keyspaces are still moving after the last change. */
  readonly areReplicasMoving: () => boolean
  /**
   * Asks a member for its Dure release and protocol version. `reply` is called once, with undefined if there is no
   * response.
   */
  readonly requestVersions: (member: NodeId, reply: (versions: Versions | undefined) => void) => void
  /** Hands over the data of a member that is to be removed. Replies once, with an error unless the member may go now. */
  readonly askToLeave: (request: MemberRequest, reply: (refused?: ErrorResponse) => void) => void
  /** Makes the applied state durable in the table, including the membership. */
  readonly flush: (done: () => void) => void
  /** Requests a call of `runIteration`. */
  readonly wake: () => void
  /** Proposes a change to the core, which responds with `proposed` or `refused`. */
  readonly propose: (change: MembershipChange, token: number) => void
  readonly transferLeadership: (to: NodeId) => void
}

interface Waiting {
  readonly request: MemberRequest
  readonly open: OpenRequest
  readonly sinceMs: number
  /** The Dure release and protocol version of the node to be promoted, if it responded. */
  readonly versions: Versions | undefined
}

/**
 * Serves membership requests on the leader, one at a time. Each is answered when its change has taken effect. A
 * concurrent request waits briefly, and is then rejected because another change is in progress.
 */
export class MemberRequests {
  readonly #dependencies: MemberRequestDependencies
  readonly #proposed = new Map<number, OpenRequest>()
  readonly #appended = new Map<LogIndex, { readonly term: Term; readonly open: OpenRequest }>()
  readonly #removals = new WeakSet<OpenRequest>()
  #waiting: Waiting[] = []
  readonly #lastTermsLed = new Map<NodeId, Term>()
  #lastToken = 0
  #timer: Timer | undefined

  constructor(dependencies: MemberRequestDependencies) {
    this.#dependencies = dependencies
  }

  /** Serves a request that arrived while this node was the leader. */
  serve(request: MemberRequest, open: OpenRequest): void {
    const { raft, runtime, requestVersions, askToLeave } = this.#dependencies
    const { node, change } = request
    const decideSoon = (versions?: Versions): void => {
      this.#waiting.push({ request, open, sinceMs: this.#nowMs(), versions })
      this.#dependencies.wake()
    }
    if (change === 'remove') {
      this.#removals.add(open)
      const finish = (response: Response): void => {
        this.#finish(open, response)
        this.#dependencies.wake()
      }
      // Validate the removal first, so that no data is moved for a removal that would be refused anyway.
      const decision = decideMembership(request, { ...this.#view(undefined), areReplicasMoving: false })
      if (decision.kind !== 'respond') {
        return askToLeave(request, (refused) => (refused === undefined ? decideSoon() : finish(refused)))
      }
      return finish(raft.isChangingMembership ? this.#refusal('membership-busy') : decision.response)
    }
    const isAsked = change === 'promote' && raft.membership.learners.includes(node)
    if (isAsked && runtime.network.isReachable(endpoint(node))) requestVersions(node, decideSoon)
    else decideSoon()
  }

  /**
   * Proposes a membership change for an internal caller, skipping the checks of `decideMembership`. The request is
   * answered when the change takes effect.
   */
  propose(change: MembershipChange, open: OpenRequest): void {
    const token = --this.#lastToken
    this.#proposed.set(token, open)
    this.#dependencies.propose(change, token)
  }

  /**
   * Handles the queued membership requests in order, stopping while a membership change is in progress. Only
   * `Group.runIteration` should call this: it proposes changes to the Raft core, which is not reentrant.
   */
  runIteration(): void {
    while (this.#waiting.length > 0) {
      const { raft, open } = this.#dependencies
      const first = this.#waiting[0]!
      if (!open.isOpen(first.open)) this.#waiting.shift()
      else if (raft.role !== 'leader') {
        this.#waiting.shift()
        open.finish(first.open, this.#refusal('not-leader'))
      } else if (raft.isChangingMembership) return this.#waitOn(first)
      else {
        this.#waiting.shift()
        this.#decide(first)
      }
    }
  }

  /**
   * Called when the Raft core has appended a proposal to the log. Returns true if `token` belongs to a membership
   * change.
   */
  appended(token: number, index: LogIndex, term: Term): boolean {
    const open = this.#proposed.get(token)
    if (open === undefined) return false
    this.#proposed.delete(token)
    open.outcomeOnTimeout = 'unknown'
    this.#appended.set(index, { term, open })
    return true
  }

  /** Called when the Raft core has refused a proposal. Returns true if `token` belongs to a membership change. */
  refused(token: number, reason: RefusalReason): boolean {
    const open = this.#proposed.get(token)
    if (open === undefined) return false
    this.#proposed.delete(token)
    this.#dependencies.open.finish(open, this.#refusal(reason))
    return true
  }

  /** Called when the entry at `index` is applied. If it is a change requested here, that change has taken effect. */
  applied(index: LogIndex, term: Term): void {
    if (this.#waiting.length > 0) this.#dependencies.wake()
    if (this.#appended.size === 0) return
    const appended = this.#appended.get(index)
    if (appended === undefined) return
    assert(appended.term === term, 'what a leader appended is what is applied')
    this.#appended.delete(index)
    this.#finish(appended.open, { status: 'done' })
  }

  /**
   * Records which node leads a term. It is called on every member, so that a future leader knows which nodes led
   * recently.
   */
  heardOfLeader(leader: NodeId, term: Term): void {
    this.#lastTermsLed.set(leader, term)
  }

  /**
   * Called when this node loses leadership. Membership changes that are already in the log may still commit, so their
   * outcome is unknown; the caller finds out by retrying.
   */
  leadershipLost(): void {
    if (this.#waiting.length > 0) this.#dependencies.wake()
    if (this.#appended.size === 0) return
    const message =
      'leadership changed during the membership change, which may have happened or may still happen: retry it, which is safe'
    const unknown = errorResponse('unavailable', message, { outcome: 'unknown', retryable: true })
    for (const { open } of this.#appended.values()) this.#dependencies.open.finish(open, unknown)
    this.#appended.clear()
  }

  /**
   * Responds to a membership request. After a successful removal, it first flushes the new membership to disk, because
   * the operator may destroy the removed node as soon as the response arrives. The commit index is persisted lazily, so
   * without the flush, a crashed leader could restart with the old membership and need the destroyed node's vote.
   */
  #finish(open: OpenRequest, response: Response): void {
    const { runtime, flush, wake } = this.#dependencies
    if (response.status !== 'done' || !this.#removals.has(open))
      return this.#dependencies.open.finish(open, response)
    runtime.soon(() =>
      flush(() => {
        this.#dependencies.open.finish(open, response)
        wake()
      }),
    )
  }

  #waitOn(first: Waiting): void {
    const leftMs = first.sinceMs + WAIT_MS_MAX - this.#nowMs()
    if (leftMs > 0) {
      // Wake up when the waiting request's time runs out. Normally an applied entry triggers the next check earlier.
      this.#timer ??= this.#dependencies.runtime.timer(leftMs, () => {
        this.#timer = undefined
        this.#dependencies.wake()
      })
      return
    }
    this.#waiting.shift()
    this.#dependencies.open.finish(first.open, this.#refusal('membership-busy'))
    if (this.#waiting.length > 0) this.#dependencies.wake()
  }

  #decide({ request, open, versions }: Waiting): void {
    const decision = decideMembership(request, this.#view(versions))
    switch (decision.kind) {
      case 'respond':
        return this.#finish(open, decision.response)
      case 'propose':
        return this.propose(decision.change, open)
      case 'hand-over':
        this.#dependencies.transferLeadership(decision.to)
        return this.#dependencies.open.finish(open, decision.response)
      default:
        return unreachable(decision)
    }
  }

  #view(versions: Versions | undefined): LeaderView {
    const { raft, stateMachine, electionTimeoutMs, runtime } = this.#dependencies
    const nowMs = this.#nowMs()
    const followers = new Map(raft.progress.map((progress) => [progress.id, progress]))
    const wasHeard = (node: NodeId): boolean =>
      nowMs - (followers.get(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY) < electionTimeoutMs
    // Require both a recent message and an open connection. A node that has just crashed was still heard from recently,
    // and a paused node is still connected.
    const isReachable = (node: NodeId): boolean =>
      node === raft.id || (wasHeard(node) && runtime.network.isReachable(endpoint(node)))
    return {
      self: raft.id,
      membership: raft.membership,
      records: stateMachine.members.all,
      protocolVersion: stateMachine.protocolVersion,
      versions,
      isReachable,
      isDown: (node) => isDown(runtime, raft, node),
      areReplicasMoving: this.#dependencies.areReplicasMoving(),
      matchOf: (node) => followers.get(node)?.matchIndex ?? 0,
      isFarBehind: (node) => {
        const { state, matchIndex = 0 } = followers.get(node) ?? {}
        // A match index of 0 does not count as far behind, because a new leader does not know the others' match indexes
        // yet.
        return state === 'snapshot' || (matchIndex > 0 && raft.lastIndex - matchIndex > LAG_ENTRIES_MAX)
      },
      lastTermLedBy: (node) => this.#lastTermsLed.get(node) ?? 0,
      lagOf: (node) => ({
        entries: raft.lastIndex - raft.matchIndex(node),
        isCaughtUp: raft.matchIndex(node) > 0 && raft.isNearlyCaughtUp(node),
      }),
    }
  }

  #refusal(reason: RefusalReason) {
    const { leader } = this.#dependencies.raft
    return refusal(reason, leader, leader === undefined ? '' : this.#dependencies.addressOf(leader))
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
