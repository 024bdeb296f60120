import { assert } from '../../foundation/assert.ts'
import { term as asTerm, logIndex, type NodeId, type Term } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { VoteRequest, VoteResponse } from './message.ts'
import { jointVoteResult } from './quorum/joint.ts'

/**
 * After the leader's connection has closed, the first follower campaigns after this many heartbeat intervals. That
 * leaves time for a reconnect, and for the other followers to see their connections close.
 */
const RECONNECT_HEARTBEATS = 1
/**
 * When the leader's connection closes, the followers campaign one after another, this many heartbeat intervals apart,
 * so that votes do not split.
 */
const TURN_HEARTBEATS = 2

/** The role changes that an election triggers in the node. */
export interface ElectionOutcome {
  becomeFollower(term: Term, leader: NodeId | undefined): void
  becomeLeader(): void
}

/**
 * Leader election: timeout, pre-vote and vote (paper, 5.2 and 5.4.1; dissertation, 4.2.3 and 9.6).
 *
 * In the pre-vote, a node asks whether it could win the next term without entering that term. So a partitioned node
 * cannot return with a high term and depose a working leader. A node that has heard from a leader within an election
 * timeout rejects the pre-vote, unless the leader's host has closed their connection since.
 */
export class Election {
  readonly #core: Core
  readonly #outcome: ElectionOutcome
  /** The votes of the current campaign. Only a voter's first response counts. */
  readonly #votes = new Map<NodeId, boolean>()
  /** The votes of a candidacy that timed out, while its node is a pre-candidate. Late votes can still complete them. */
  #unfinishedVotes: Map<NodeId, boolean> | undefined
  #deadlineMs = 0
  /**
   * Used when terms are assigned externally (`RaftConfig.appointed`): whether this node has won the pre-vote and is
   * waiting to be assigned a term.
   */
  #wantsTerm = false
  /** When the leader of the current term was last heard from. */
  #leaderHeardMs = Number.NEGATIVE_INFINITY
  /**
   * Set while the connection to the leader is closed. `turnMs` is this follower's extra delay before it campaigns,
   * which lets other followers go first.
   */
  #suspicion: { readonly sinceMs: number; readonly turnMs: number } | undefined

  constructor(core: Core, outcome: ElectionOutcome) {
    this.#core = core
    this.#outcome = outcome
  }

  get deadlineMs(): number {
    return this.#deadlineMs
  }

  get wantsTerm(): boolean {
    return this.#wantsTerm
  }

  /** Picks a new timeout in [timeout, 2 × timeout), so that two nodes rarely campaign at once (paper, 5.2). */
  restartTimeout(): void {
    const { electionTimeoutMs, random } = this.#core.config
    this.#wantsTerm = false
    this.#deadlineMs = this.#core.nowMs + electionTimeoutMs * (1 + random())
  }

  /** Postpones campaigning until `timeMs`, with jitter for nodes that wait for the same moment. */
  waitUntil(timeMs: number): void {
    const { heartbeatIntervalMs, random } = this.#core.config
    if (this.#suspicion !== undefined)
      this.#deadlineMs = Math.max(this.#deadlineMs, timeMs + this.#suspicion.turnMs)
    else if (this.#deadlineMs < timeMs) this.#deadlineMs = timeMs + heartbeatIntervalMs * random()
  }

  heardFromLeader(): void {
    this.#leaderHeardMs = this.#core.nowMs
    this.#suspicion = undefined
    this.restartTimeout()
  }

  heardFromLeaderAt(atMs: number): void {
    if (atMs <= (this.#suspicion?.sinceMs ?? this.#leaderHeardMs)) return
    this.#leaderHeardMs = atMs
    this.#trustLeader()
  }

  /**
   * Handles a closed connection to the leader, which suggests that the leader has crashed. This follower stops
   * rejecting pre-votes, and campaigns early. It still needs a majority, so one broken link cannot depose the leader.
   *
   * Groups in primary-replica mode (`appointed`) wait for the full election timeout instead, because a single node can
   * be an election quorum there.
   */
  onDisconnected(member: NodeId, rotation: number): void {
    const { role, leader, id, nowMs, config, membership } = this.#core
    if (role !== 'follower' || leader !== member || this.#suspicion !== undefined) return
    if (config.appointed !== undefined) return
    const others = membership.voters.filter((voter) => voter !== member)
    const position = others.filter((voter) => voter < id).length
    const turn = (position + rotation) % Math.max(1, others.length)
    const turnMs = turn * TURN_HEARTBEATS * config.heartbeatIntervalMs
    this.#suspicion = { sinceMs: nowMs, turnMs }
    const campaignMs = nowMs + RECONNECT_HEARTBEATS * config.heartbeatIntervalMs + turnMs
    this.#deadlineMs = Math.min(this.#deadlineMs, campaignMs)
  }

  onReconnected(member: NodeId): void {
    if (this.#suspicion === undefined || this.#core.leader !== member) return
    mark('raft/suspicion-cancelled-by-reconnect')
    this.#trustLeader()
  }

  /**
   * Cancels an early campaign: the follower again waits a full election timeout, counted from when it last heard the
   * leader.
   */
  #trustLeader(): void {
    const { electionTimeoutMs, random } = this.#core.config
    this.#suspicion = undefined
    this.#deadlineMs = this.#leaderHeardMs + electionTimeoutMs * (1 + random())
  }

  onTick(): void {
    if (this.#core.nowMs < this.#deadlineMs) return
    if (this.#core.leader !== undefined)
      mark(this.#suspicion === undefined ? 'raft/leader-timed-out' : 'raft/leader-disconnected')
    this.restartTimeout()
    if (this.#mayCampaign()) this.#campaignBefore()
    else if (this.#core.role !== 'follower') this.#outcome.becomeFollower(this.#core.term, undefined)
    // A follower that cannot campaign, such as a learner, must also stop claiming that it is in contact with a leader.
    else this.#core.leader = undefined
  }

  /**
   * Starts a pre-vote at once, because no leader is known. With `again`, repeats the request to voters that have not
   * responded.
   */
  onCampaign(again: boolean): void {
    if (again && this.#core.role === 'pre-candidate') return this.#requestVotes(true, false)
    if (this.#core.role !== 'follower' || this.#hasRecentLeader() || !this.#mayCampaign()) return
    this.restartTimeout()
    this.#campaignBefore()
  }

  /**
   * Leadership transfer: campaigns at once, and marks the requests so that voters respond even though they hear a
   * leader.
   */
  onTimeoutNow(): void {
    if (this.#core.role === 'leader' || !this.#mayCampaign()) return
    this.#campaign(true)
  }

  onVoteRequest(request: VoteRequest): void {
    const core = this.#core
    if (request.preVote) {
      if (core.persistence.isSyncingVote) return
      const granted =
        request.term > core.term &&
        (request.transfer || !this.#hasRecentLeader()) &&
        this.#knowsMembers &&
        core.log.isUpToDate(request.lastLogIndex, request.lastLogTerm)
      // If we were going to campaign early because the leader disconnected, postpone that. The requester is likely to
      // win, and our campaign could only split the vote.
      if (granted && this.#suspicion !== undefined) this.restartTimeout()
      // A pre-vote is not binding, so the response does not wait for the disk. A rejection carries our term, so that a
      // requester with a lower term, such as a former leader, can catch up instead of being rejected forever.
      core.send(this.#respond(request.from, granted ? request.term : core.term, { preVote: true, granted }))
      return
    }
    if (request.term > core.term) {
      // If we recently heard from a leader, ignore the request and its higher term. This keeps a removed node from
      // disrupting the group (Raft dissertation, 4.2.3).
      if (!request.transfer && this.#hasRecentLeader()) return
      this.#outcome.becomeFollower(request.term, undefined)
    }
    const free = core.vote === request.from || (core.vote === undefined && core.leader === undefined)
    const granted =
      request.term === core.term &&
      free &&
      this.#knowsMembers &&
      core.log.isUpToDate(request.lastLogIndex, request.lastLogTerm)
    const response = this.#respond(request.from, core.term, { preVote: false, granted })
    if (!granted) {
      core.send(response)
      return
    }
    core.vote = request.from
    this.restartTimeout()
    core.persistence.hold(response)
  }

  /**
   * Advances our commit index to the one in a vote response, if our log has that entry. Even a response from an old
   * term is safe to use, because committed entries stay committed.
   */
  learnCommit({ commitIndex, commitTerm }: VoteResponse): void {
    if (this.#core.role === 'leader') return
    if (this.#core.log.termAt(commitIndex) === commitTerm) this.#core.commitTo(commitIndex)
  }

  onVoteResponse(response: VoteResponse): void {
    const core = this.#core
    if (!response.preVote && core.role === 'pre-candidate') return this.#countLateVote(response)
    if (response.preVote) {
      if (core.role !== 'pre-candidate') return
      // Ignore a grant from an earlier campaign. A granted pre-vote echoes the term that was requested, which is our
      // term + 1.
      if (response.granted && response.term !== core.term + 1) return
    } else if (core.role !== 'candidate' || response.term !== core.term) return
    this.#countVotes(response.from, response.granted)
  }

  #countLateVote({ from, term, granted }: VoteResponse): void {
    const core = this.#core
    const votes = this.#unfinishedVotes
    if (votes === undefined || term !== core.term || votes.has(from)) return
    votes.set(from, granted)
    if (jointVoteResult(core.membership, (id) => votes.get(id), core.config.appointed?.toElect) !== 'won')
      return
    this.#wantsTerm = false
    this.#outcome.becomeLeader()
  }

  #respond(
    to: NodeId,
    inTerm: Term,
    vote: { readonly preVote: boolean; readonly granted: boolean },
  ): VoteResponse {
    const { id, commitIndex, log } = this.#core
    const commitTerm = log.termAt(commitIndex)
    assert(commitTerm !== undefined, 'what is committed is in the log')
    return {
      type: 'vote-response',
      from: id,
      to,
      term: inTerm,
      ...vote,
      commitIndex: logIndex(commitIndex),
      commitTerm,
    }
  }

  /**
   * Whether this node knows the group's membership, which it must before it votes. A node with an empty data directory
   * does not, until it receives a snapshot.
   *
   * If such a node is asked to vote, it must be a voter that has lost its data, including entries that it acknowledged.
   * Voting would be unsafe, because every candidate's log looks up to date compared with an empty one.
   */
  get #knowsMembers(): boolean {
    return this.#core.membership.voters.length > 0
  }

  #hasRecentLeader(): boolean {
    const core = this.#core
    // A leader counts as having recent contact with a leader. This cannot go stale, because a leader that loses contact
    // with the majority steps down within an election timeout.
    if (core.role === 'leader') return true
    if (this.#suspicion !== undefined) return false
    return core.leader !== undefined && core.nowMs - this.#leaderHeardMs < core.config.electionTimeoutMs
  }

  /**
   * Whether this node may start an election. It must be a voter, and must not know its membership to be outdated. Its
   * disk must not be hung either, because it has to persist its own vote.
   */
  #mayCampaign(): boolean {
    const core = this.#core
    if (!core.isSelfVoter || core.installing || core.persistence.isHung) return false
    for (let index = core.appliedIndex + 1; index <= core.commitIndex; index++) {
      if (core.log.at(index).kind === 'membership') return false
    }
    return true
  }

  #campaignBefore(): void {
    const core = this.#core
    // A new term would void the vote. If syncs take longer than the timeout, no election would ever finish.
    if (core.persistence.isSyncingVote) return
    if (core.isSingleVoter) {
      this.#campaign(false)
      return
    }
    if (core.role !== 'pre-candidate')
      this.#unfinishedVotes = core.role === 'candidate' ? new Map(this.#votes) : undefined
    core.role = 'pre-candidate'
    this.#suspicion = undefined
    core.leader = undefined
    this.#votes.clear()
    this.#requestVotes(true, false)
    this.#countVotes(core.id, true)
  }

  #campaign(transfer: boolean): void {
    const { term, config } = this.#core
    // In primary-replica mode (`appointed`), wait to be assigned a term instead of choosing one. Election quorums can
    // be smaller than a majority in that mode, so two nodes that chose the same term could both win it.
    if (config.appointed === undefined) this.#becomeCandidate(asTerm(term + 1), transfer)
    else this.#wantsTerm = true
  }

  /**
   * Campaigns in a term that the external authority assigned to this node alone. That authority decides who leads, so
   * voters respond even if they still hear from a leader.
   */
  onAppointed(term: Term): void {
    const core = this.#core
    if (core.role !== 'leader' && term > core.term && this.#mayCampaign()) this.#becomeCandidate(term, true)
  }

  #becomeCandidate(inTerm: Term, transfer: boolean): void {
    const core = this.#core
    this.#wantsTerm = false
    this.#suspicion = undefined
    core.term = inTerm
    core.vote = core.id
    core.role = 'candidate'
    core.leader = undefined
    this.#votes.clear()
    this.restartTimeout()
    // Count our own vote only once it is on disk. The vote requests wait for the same sync, because they advertise our
    // last log entry. Otherwise we could lose that entry in a crash, and then win with votes that were granted because
    // of it.
    core.persistence.hold(this.#respond(core.id, core.term, { preVote: false, granted: true }))
    this.#requestVotes(false, transfer)
  }

  #requestVotes(preVote: boolean, transfer: boolean): void {
    const core = this.#core
    const voters = new Set([...core.membership.voters, ...core.membership.votersOutgoing])
    for (const voter of voters) {
      if (voter === core.id || this.#votes.has(voter)) continue
      const request: VoteRequest = {
        type: 'vote-request',
        from: core.id,
        to: voter,
        term: preVote ? asTerm(core.term + 1) : core.term,
        preVote,
        transfer,
        lastLogIndex: logIndex(core.log.lastIndex),
        lastLogTerm: core.log.lastTerm,
      }
      if (preVote) core.send(request)
      else core.persistence.hold(request)
    }
  }

  #countVotes(voter: NodeId, granted: boolean): void {
    const core = this.#core
    if (!this.#votes.has(voter)) this.#votes.set(voter, granted)
    const { appointed } = core.config
    switch (jointVoteResult(core.membership, (id) => this.#votes.get(id), appointed?.toElect)) {
      case 'pending':
        return
      case 'lost':
        this.#outcome.becomeFollower(core.term, undefined)
        return
      case 'won':
        if (core.role === 'pre-candidate') this.#campaign(false)
        else this.#outcome.becomeLeader()
    }
  }
}
