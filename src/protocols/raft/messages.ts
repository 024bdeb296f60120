import { assert, unreachable } from '../../foundation/assert.ts'
import { logIndex, type NodeId, type Term } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { Election } from './election.ts'
import { acceptAppend } from './follower-append.ts'
import type { LeadershipTransfer } from './leadership-transfer.ts'
import type { Message } from './message.ts'
import type { ReadIndex } from './read-index.ts'
import type { Replication } from './replication.ts'
import type { SnapshotReceiver } from './snapshot-receiver.ts'
import type { SnapshotSender } from './snapshot-sender.ts'
import type { Progress } from './tracker/progress.ts'
import type { Tracker } from './tracker/tracker.ts'

interface MessageDependencies {
  readonly core: Core
  readonly tracker: Tracker
  readonly election: Election
  readonly replication: Replication
  readonly reads: ReadIndex
  readonly transfer: LeadershipTransfer
  readonly snapshotSending: SnapshotSender
  readonly snapshotReceiving: SnapshotReceiver
  readonly becomeFollower: (term: Term, leader: NodeId | undefined) => void
}

/** The single entry point for messages. Checks the term first (paper, 5.1), then dispatches by type. */
export class Messages {
  readonly #dependencies: MessageDependencies

  constructor(parts: MessageDependencies) {
    this.#dependencies = parts
  }

  receive(message: Message): void {
    const core = this.#dependencies.core
    if (message.to !== core.id) return
    // Vote requests and responses skip the common term check and do their own, because some of them, such as pre-votes,
    // must not make this node adopt a higher term.
    if (message.type === 'vote-request') {
      this.#dependencies.election.onVoteRequest(message)
      return
    }
    if (message.type === 'vote-response') this.#dependencies.election.learnCommit(message)
    if (message.type === 'vote-response' && message.preVote) {
      // Adopt the higher term of a rejection, so that the next campaign starts above it.
      if (!message.granted && message.term > core.term) {
        mark('raft/pre-vote-rejected-higher-term')
        this.#dependencies.becomeFollower(message.term, undefined)
      } else this.#dependencies.election.onVoteResponse(message)
      return
    }
    if (message.term < core.term) {
      this.#onOldTerm(message)
      return
    }
    switch (message.type) {
      case 'append-request':
        this.#onLeaderContact(message)
        if (core.installing && this.#dependencies.snapshotReceiving.onInquiry(message.previousLogIndex))
          return
        acceptAppend(core, message)
        return
      case 'heartbeat':
        this.#onLeaderContact(message)
        this.#dependencies.snapshotReceiving.onHeartbeat()
        core.commitTo(message.commitIndex)
        core.send({
          type: 'heartbeat-response',
          from: core.id,
          to: message.from,
          term: core.term,
          readContext: message.readContext,
        })
        return
      case 'snapshot-chunk':
        this.#onLeaderContact(message)
        this.#dependencies.snapshotReceiving.onChunk(message)
        return
      default:
        if (message.term > core.term) this.#dependencies.becomeFollower(message.term, undefined)
    }
    switch (message.type) {
      case 'vote-response':
        this.#dependencies.election.onVoteResponse(message)
        return
      case 'timeout-now':
        this.#dependencies.election.onTimeoutNow()
        return
      default:
        this.#onFollowerResponse(message)
    }
  }

  #onFollowerResponse(
    message: Extract<Message, { type: `${'append' | 'heartbeat' | 'snapshot'}-response` }>,
  ): void {
    const core = this.#dependencies.core
    if (core.role !== 'leader') return
    const progress = this.#dependencies.tracker.get(message.from)
    if (progress === undefined || progress.id === core.id) return
    progress.lastHeardMs = core.nowMs
    switch (message.type) {
      case 'append-response':
        this.#dependencies.replication.onAppendResponse(progress, message)
        this.#dependencies.transfer.onProgress(progress.id)
        return
      case 'heartbeat-response':
        this.#dependencies.reads.onResponse(progress, message.readContext)
        if (core.nowMs >= progress.retryAtMs) this.#retry(progress)
        return
      case 'snapshot-response':
        if (this.#dependencies.snapshotSending.onResponse(progress, message)) {
          this.#dependencies.replication.advanceCommit()
          this.#dependencies.replication.send(progress)
        }
        return
      default:
        unreachable(message)
    }
  }

  /**
   * Retransmits to a follower that has answered a heartbeat. It is alive, so entries or snapshot chunks that it has not
   * acknowledged may have been lost.
   */
  #retry(progress: Progress): void {
    // Allow the next retry after half a heartbeat interval. With a full interval, a heartbeat response that arrives
    // slightly early would trigger no retry.
    progress.retryAtMs =
      this.#dependencies.core.nowMs + this.#dependencies.core.config.heartbeatIntervalMs / 2
    if (progress.state === 'snapshot') this.#dependencies.snapshotSending.retry(progress)
    else this.#dependencies.replication.retry(progress)
  }

  /**
   * Handles a message from an older term. A stale leader is told our term, so that it steps down. All other such
   * messages are ignored.
   */
  #onOldTerm(message: Message): void {
    const core = this.#dependencies.core
    switch (message.type) {
      case 'append-request':
      case 'heartbeat':
      case 'snapshot-chunk':
        core.send({
          type: 'append-response',
          from: core.id,
          to: message.from,
          term: core.term,
          accepted: false,
          matchIndex: logIndex(0),
          hintIndex: logIndex(0),
          hintTerm: core.log.baseTerm,
        })
        return
      case 'vote-response':
        mark('raft/vote-of-old-term-ignored')
        return
      case 'vote-request':
      case 'append-response':
      case 'heartbeat-response':
      case 'snapshot-response':
      case 'timeout-now':
        return
      default:
        unreachable(message)
    }
  }

  #onLeaderContact(message: { readonly from: NodeId; readonly term: Term }): void {
    const core = this.#dependencies.core
    assert(message.term > core.term || core.role !== 'leader', 'a term has at most one leader')
    if (message.term > core.term || core.role !== 'follower' || core.leader !== message.from) {
      this.#dependencies.becomeFollower(message.term, message.from)
    }
    this.#dependencies.election.heardFromLeader()
  }
}
