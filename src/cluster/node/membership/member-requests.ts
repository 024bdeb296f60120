import { assert, unreachable } from '../../../foundation/assert.ts'
import type { LogIndex, NodeId, Term } from '../../../foundation/ids.ts'
import type { RefusalReason } from '../../../protocols/raft/effect.ts'
import type { MembershipChange } from '../../../protocols/raft/membership.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { ErrorResponse, MemberRequest, Response } from '../../wire/envelope/envelope.ts'
import type { OpenRequest, OpenRequests } from '../group/requests/open-requests.ts'
import { refusal } from '../group/requests/proposals.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'
import { decideMembership, type LeaderView } from './decide-membership.ts'
import type { Versions } from './upgrade/request-versions.ts'

/** A request waits this long for the change before it; then whoever asked is told what is in the way. */
const WAIT_MS_MAX = 500
/** A learner this close to the leader's log may vote: it holds nobody up. */
const LAG_ENTRIES_MAX = 1_000
/** So may one that has all that the leader had this long ago, however much is written. */
const LAG_MS_MAX = 1_000

export interface MemberRequestDependencies {
  readonly runtime: Runtime
  readonly open: OpenRequests
  readonly raft: Raft
  readonly stateMachine: StateMachine
  readonly electionTimeoutMs: number
  readonly addressOf: (node: NodeId) => string
  /** Of keyspaces without a leader, since the last change. */
  readonly areReplicasMoving: () => boolean
  /** Asks a member what it runs; `reply` comes once, with undefined when it does not answer. */
  readonly requestVersions: (member: NodeId, reply: (versions: Versions | undefined) => void) => void
  /** Hands over the data of a member that is to be removed. Replies once, with an error unless the member may go now. */
  readonly askToLeave: (request: MemberRequest, reply: (refused?: ErrorResponse) => void) => void
  /** Makes all that was applied durable in the table, the membership included. */
  readonly flush: (done: () => void) => void
  /** Asks for a call of `runIteration`. */
  readonly wake: () => void
  /** Hands a change to the core, which answers by `proposed` or `refused`. */
  readonly propose: (change: MembershipChange, token: number) => void
  readonly transferLeadership: (to: NodeId) => void
}

interface Waiting {
  readonly request: MemberRequest
  readonly open: OpenRequest
  readonly sinceMs: number
  /** What the node runs that is to be promoted, when it answered. */
  readonly versions: Versions | undefined
}

/**
 * Requests to change the membership, on the leader: one after another, each answered when its change is in force, and
 * none of two mixed up. Who comes second waits a little, then hears that another change is under way.
 */
export class MemberRequests {
  readonly #dependencies: MemberRequestDependencies
  readonly #proposed = new Map<number, OpenRequest>()
  readonly #appended = new Map<LogIndex, { readonly term: Term; readonly open: OpenRequest }>()
  readonly #removals = new WeakSet<OpenRequest>()
  #waiting: Waiting[] = []
  /** Where our log ended when a learner was first found to be behind, not long ago. */
  readonly #lagSamples = new Map<NodeId, { readonly lastIndex: number; readonly atMs: number }>()
  readonly #lastTermsLed = new Map<NodeId, Term>()
  #lastToken = 0
  #timer: Timer | undefined

  constructor(dependencies: MemberRequestDependencies) {
    this.#dependencies = dependencies
  }

  /** We lead, or did when it came. */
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
      // A removal that would be refused anyway must not start to move data.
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

  /** A change that nobody looks at first: for whoever knows what it is. Answered as the others. */
  propose(change: MembershipChange, open: OpenRequest): void {
    const token = --this.#lastToken
    this.#proposed.set(token, open)
    this.#dependencies.propose(change, token)
  }

  /** Decides what waits, as far as that is possible. Once in a turn, because it steps the core. */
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

  /** True when the token is one of ours. */
  appended(token: number, index: LogIndex, term: Term): boolean {
    const open = this.#proposed.get(token)
    if (open === undefined) return false
    this.#proposed.delete(token)
    open.outcomeOnTimeout = 'unknown'
    this.#appended.set(index, { term, open })
    return true
  }

  /** True when the token is one of ours. */
  refused(token: number, reason: RefusalReason): boolean {
    const open = this.#proposed.get(token)
    if (open === undefined) return false
    this.#proposed.delete(token)
    this.#dependencies.open.finish(open, this.#refusal(reason))
    return true
  }

  /** The entry at `index` was applied: if it is a change that was asked for here, it is in force. */
  applied(index: LogIndex, term: Term): void {
    if (this.#waiting.length > 0) this.#dependencies.wake()
    if (this.#appended.size === 0) return
    const appended = this.#appended.get(index)
    if (appended === undefined) return
    assert(appended.term === term, 'what a leader appended is what is applied')
    this.#appended.delete(index)
    this.#finish(appended.open, { status: 'done' })
  }

  /** Told on every member, so that the next leader knows who led before it. */
  heardOfLeader(leader: NodeId, term: Term): void {
    this.#lastTermsLed.set(leader, term)
  }

  /** What we appended may still be committed; whoever asked finds out by asking again. */
  leadershipLost(): void {
    if (this.#waiting.length > 0) this.#dependencies.wake()
    this.#lagSamples.clear()
    if (this.#appended.size === 0) return
    const message =
      'leadership changed while the membership was: the change may have happened or may happen yet; ask for it again, which does no harm'
    const unknown = errorResponse('unavailable', message, { outcome: 'unknown', retryable: true })
    for (const { open } of this.#appended.values()) this.#dependencies.open.finish(open, unknown)
    this.#appended.clear()
  }

  /**
   * A removed node may be destroyed as soon as the caller has `done`. The commit index reaches the disk lazily, so a leader that crashed
   * then would restart with the old membership, and could need that node's vote. Therefore the new membership is flushed first.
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
      // What is applied wakes us sooner.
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
    // One that died a moment ago was heard, but its connection is gone; one that stands still has its connection.
    const isReachable = (node: NodeId): boolean =>
      node === raft.id || (wasHeard(node) && runtime.network.isReachable(endpoint(node)))
    return {
      self: raft.id,
      membership: raft.membership,
      records: stateMachine.members.all,
      protocolVersion: stateMachine.protocolVersion,
      versions,
      isReachable,
      areReplicasMoving: this.#dependencies.areReplicasMoving(),
      matchOf: (node) => followers.get(node)?.matchIndex ?? 0,
      isFarBehind: (node) => {
        const { state, matchIndex = 0 } = followers.get(node) ?? {}
        // A new leader does not know yet what the others hold.
        return state === 'snapshot' || (matchIndex > 0 && raft.lastIndex - matchIndex > LAG_ENTRIES_MAX)
      },
      lastTermLedBy: (node) => this.#lastTermsLed.get(node) ?? 0,
      lagOf: (node) => {
        const progress = followers.get(node)
        const matchIndex = progress?.matchIndex ?? 0
        const entries = raft.lastIndex - matchIndex
        const follows = progress?.state === 'replicate' && matchIndex > 0
        return {
          entries,
          isCaughtUp: follows && (entries <= LAG_ENTRIES_MAX || this.#isInTime(node, matchIndex)),
        }
      },
    }
  }

  /** All that we had when we looked last, less than a second ago, is there by now. */
  #isInTime(node: NodeId, matchIndex: number): boolean {
    const nowMs = this.#nowMs()
    const sample = this.#lagSamples.get(node)
    if (sample !== undefined && nowMs - sample.atMs <= LAG_MS_MAX) return matchIndex >= sample.lastIndex
    this.#lagSamples.set(node, { lastIndex: this.#dependencies.raft.lastIndex, atMs: nowMs })
    return false
  }

  #refusal(reason: RefusalReason) {
    const { leader } = this.#dependencies.raft
    return refusal(reason, leader, leader === undefined ? '' : this.#dependencies.addressOf(leader))
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
