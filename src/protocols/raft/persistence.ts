import { assert } from '../../foundation/assert.ts'
import { logIndex, type NodeId, type Term } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { RaftConfig } from './config.ts'
import type { Effect, HardState, Role } from './effect.ts'
import type { AppendResponse, Message } from './message.ts'
import type { RaftLog } from './raft-log.ts'

/** A disk write (`persist` effect) that was requested but has not completed yet. */
interface PendingPersist {
  readonly sequence: number
  readonly sinceMs: number
  /**
   * The last log index that this disk write covers: its last entry, or the snapshot position if it only resets the log.
   * -1 if the write does not change the log.
   */
  readonly lastIndex: number
  readonly lastTerm: Term
  readonly held: Message[]
  /**
   * The append response to send once this write is durable. Only the one with the highest index is kept, as it implies
   * the others.
   */
  acknowledgement: AppendResponse | undefined
}

/** The part of `Core` that persistence uses. */
interface PersistenceHost {
  readonly config: RaftConfig
  readonly id: NodeId
  readonly log: RaftLog
  readonly nowMs: number
  readonly role: Role
  readonly term: Term
  readonly vote: NodeId | undefined
  readonly commitIndex: number
  emit(effect: Effect): void
  send(message: Message): void
}

/**
 * Tracks the writes to the disk, their completion, and the messages that wait for them.
 *
 * Each step emits at most one `persist`, at its end. A message that promises durability is held with the newest pending
 * `persist`, and released when that completes. If the term has changed by then, the message is dropped: the vote or
 * entries that it confirms may be obsolete, and no node is waiting for it.
 */
export class Persistence {
  readonly #core: PersistenceHost
  #sequence = 0
  readonly #pending: PendingPersist[] = []
  /** The term, vote and commit index that were last sent to the host for writing to disk. */
  #term: Term
  #vote: NodeId | undefined
  #commitIndex: number
  /** The sequence number of the last disk write (`persist` effect) that changed the term or vote. */
  #hardStateSequence = 0
  #persistedSequence = 0
  #persistedAtMs = 0
  /** The index of the first log entry that has not been sent to the host for writing yet. */
  #unsentFrom: number
  #durableIndex: number
  #reset = false
  #held: Message[] = []
  #acknowledgement: AppendResponse | undefined

  constructor(core: PersistenceHost, durable: HardState) {
    this.#core = core
    this.#term = durable.term
    this.#vote = durable.vote
    this.#commitIndex = durable.commitIndex
    this.#durableIndex = core.log.lastIndex
    this.#unsentFrom = core.log.lastIndex + 1
  }

  /** The highest index up to which the log on disk is synced and matches the in-memory log. */
  get durableIndex(): number {
    return this.#durableIndex
  }

  /** When the oldest pending `persist` was emitted, or undefined if none is pending. */
  get waitingSinceMs(): number | undefined {
    return this.#pending[0]?.sinceMs
  }

  /** Whether a write is pending, and none has completed for `durableProgressTimeoutMs`. */
  get isHung(): boolean {
    const since = this.waitingSinceMs
    const { nowMs, config } = this.#core
    return (
      since !== undefined && nowMs - Math.max(since, this.#persistedAtMs) >= config.durableProgressTimeoutMs
    )
  }

  /** Whether this node has cast a vote that is not durable yet, and so has not been counted. */
  get isSyncingVote(): boolean {
    return this.#vote !== undefined && this.#persistedSequence < this.#hardStateSequence
  }

  /** Records that the log entries from `index` on are new, replacing any earlier ones, and must be written to disk. */
  appended(index: number): void {
    this.#unsentFrom = Math.min(this.#unsentFrom, index)
    this.#durableIndex = Math.min(this.#durableIndex, index - 1)
  }

  /**
   * Records that the in-memory log was discarded for a snapshot, so that the next disk write resets the stored log too.
   */
  wasReset(): void {
    this.#reset = true
    this.#durableIndex = 0
    this.#unsentFrom = this.#core.log.baseIndex + 1
  }

  /** Holds a message until all changes of this step and earlier steps are durable. */
  hold(message: Message): void {
    this.#held.push(message)
  }

  /** Holds an acknowledgement until its entries and our term are durable. */
  holdAcknowledgement(acknowledgement: AppendResponse): void {
    this.#acknowledgement = acknowledgement
  }

  /** Called at the end of a step, to emit a `persist` for its changes. */
  flush(): void {
    const { log, term, vote, commitIndex } = this.#core
    const termOrVote = term !== this.#term || vote !== this.#vote
    const hasEntries = this.#unsentFrom <= log.lastIndex
    if (termOrVote || hasEntries || this.#reset) this.#emit(termOrVote, hasEntries)
    if (this.#held.length > 0) {
      const newest = this.#pending.at(-1)
      for (const message of this.#held) {
        if (newest === undefined) this.#core.send(message)
        else newest.held.push(message)
      }
      this.#held = []
    }
    const acknowledgement = this.#acknowledgement
    if (acknowledgement !== undefined) {
      const newest = this.#pending.at(-1)
      const durable =
        acknowledgement.matchIndex <= this.#durableIndex && this.#persistedSequence >= this.#hardStateSequence
      if (durable || newest === undefined) this.#core.send(acknowledgement)
      else newest.acknowledgement = further(newest.acknowledgement, acknowledgement)
      this.#acknowledgement = undefined
    }
    assert(commitIndex <= log.lastIndex, 'what is committed is in the log')
  }

  /**
   * Records that every disk write up to `sequence` is durable, and sends the messages that waited for those writes. A
   * message to this node itself (its own vote) is returned instead of sent.
   */
  answered(sequence: number): readonly Message[] {
    const { term, log } = this.#core
    let acknowledgement: AppendResponse | undefined
    const toSelf: Message[] = []
    let count = 0
    for (const pending of this.#pending) {
      if (pending.sequence > sequence) break
      count++
      this.#persistedAtMs = this.#core.nowMs
      this.#persistedSequence = pending.sequence
      // Advance the durable index only if the synced entry is still in our log. An entry that was overwritten meanwhile
      // is gone or has a different term, and the same index and term always identify the same entry.
      if (pending.lastIndex > this.#durableIndex && log.termAt(pending.lastIndex) === pending.lastTerm) {
        this.#durableIndex = pending.lastIndex
      } else if (pending.lastIndex > this.#durableIndex) mark('raft/overwritten-persist-not-acknowledged')
      for (const message of pending.held) {
        if (message.term !== term) continue
        // Drop a held vote request if this node is no longer a candidate, because another node has won the election
        // meanwhile.
        if (message.type === 'vote-request' && this.#core.role !== 'candidate') continue
        if (message.to === this.#core.id) toSelf.push(message)
        else this.#core.send(message)
      }
      if (pending.acknowledgement?.term === term) {
        acknowledgement = further(acknowledgement, pending.acknowledgement)
      }
    }
    this.#pending.splice(0, count)
    if (acknowledgement !== undefined) this.#core.send(acknowledgement)
    return toSelf
  }

  #emit(termOrVote: boolean, hasEntries: boolean): void {
    const { log, term, vote, commitIndex, nowMs } = this.#core
    const sequence = ++this.#sequence
    const changed = termOrVote || commitIndex !== this.#commitIndex
    const lastIndex = hasEntries ? log.lastIndex : this.#reset ? log.baseIndex : -1
    this.#core.emit({
      type: 'persist',
      sequence,
      hardState: changed ? { term, vote, commitIndex: logIndex(commitIndex) } : undefined,
      entries: hasEntries ? log.slice(this.#unsentFrom, log.lastIndex) : [],
      reset: this.#reset ? { index: logIndex(log.baseIndex), term: log.baseTerm } : undefined,
    })
    this.#pending.push({
      sequence,
      sinceMs: nowMs,
      lastIndex,
      lastTerm: hasEntries ? log.lastTerm : log.baseTerm,
      held: [],
      acknowledgement: undefined,
    })
    if (termOrVote) this.#hardStateSequence = sequence
    this.#term = term
    this.#vote = vote
    this.#commitIndex = commitIndex
    this.#unsentFrom = log.lastIndex + 1
    this.#reset = false
  }
}

function further(left: AppendResponse | undefined, right: AppendResponse): AppendResponse {
  return left !== undefined && left.matchIndex > right.matchIndex ? left : right
}
