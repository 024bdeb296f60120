import { assert } from '../../foundation/assert.ts'
import { logIndex, type NodeId } from '../../foundation/ids.ts'
import type { CatchUpEvent } from './catch-up-protocol.ts'
import type { Core } from './core.ts'
import type { Entry } from './entry.ts'
import type { FastQuorum } from './fast-quorum.ts'
import type { AppendResponse } from './message.ts'
import { countedBytes } from './raft-log.ts'
import type { SnapshotSender } from './snapshot-sender.ts'
import type { Progress } from './tracker/progress.ts'
import type { Tracker } from './tracker/tracker.ts'

/** A probe is repeated until it is answered, so it carries no more than this. Otherwise it would flood a slow path. */
const PROBE_BYTES_MAX = 4 << 10
/** A smaller message of committed entries is the usual traffic to a healthy follower, and never waits for the host. */
const PACED_BYTES_MIN = 16 << 10

const ARCHIVE_READ_BYTES = 1 << 20
/** A follower is nearly caught up if it lacks no more committed entries than this, or only ones that are this recent. */
const SMALL_LAG = { entries: 1_000, bytes: 512 << 10, ms: 1_000 } as const

/**
 * The leader's side of log replication: what to send to each follower, and what is committed (paper, 5.3 and 5.4.2).
 */
export class Replication {
  readonly #core: Core
  readonly #tracker: Tracker
  readonly #snapshots: SnapshotSender
  readonly #fastQuorum: FastQuorum
  #uncommittedBytes = 0
  /**
   * The last log index that may be sent to all followers. Later entries go only to the preferred followers (see
   * `FastQuorum`) until the next batch is due.
   */
  #releasedIndex = 0

  constructor(core: Core, tracker: Tracker, snapshots: SnapshotSender, fastQuorum: FastQuorum) {
    this.#fastQuorum = fastQuorum
    this.#core = core
    this.#tracker = tracker
    this.#snapshots = snapshots
  }

  /** The size of the leader's uncommitted entries; 0 unless this node leads. */
  get uncommittedBytes(): number {
    return this.#uncommittedBytes
  }

  start(): void {
    const { log, commitIndex, membership, nowMs, id, persistence } = this.#core
    this.#tracker.reset(membership, log.lastIndex + 1, nowMs)
    this.#fastQuorum.reset()
    const self = this.#tracker.get(id)
    if (self !== undefined) self.match = persistence.durableIndex
    this.#uncommittedBytes = log.bytesBetween(commitIndex + 1, log.lastIndex)
  }

  stop(): void {
    this.#uncommittedBytes = 0
  }

  /**
   * Appends to our log, and replicates in parallel with the local write. The leader counts itself toward the commit
   * quorum only once that write is synced (dissertation, 10.2.1).
   */
  append(entries: readonly Entry[]): void {
    const { log, persistence } = this.#core
    const before = log.sizeBytes
    const first = log.lastIndex + 1
    log.append(entries)
    persistence.appended(first)
    this.#uncommittedBytes += log.sizeBytes - before
    if (entries[0]!.kind !== 'command' || !this.#fastQuorum.defers()) return this.sendToAll()
    for (const progress of this.#tracker.peers) this.send(progress)
  }

  /**
   * Whether the commands fit under the limit of uncommitted bytes. Always true if nothing is uncommitted, so that an
   * oversized entry can still be proposed.
   */
  hasRoomFor(commands: readonly Uint8Array[]): boolean {
    if (this.#uncommittedBytes === 0) return true
    let bytes = this.#uncommittedBytes
    for (let i = 0; i < commands.length; i++) bytes += countedBytes(commands[i]!)
    return bytes <= this.#core.config.uncommittedBytesMax
  }

  /** Sends pending entries to every follower, including those whose messages `FastQuorum` had delayed. */
  sendToAll(): void {
    this.#releasedIndex = this.#core.log.lastIndex
    for (const progress of this.#tracker.peers) this.send(progress)
  }

  /**
   * Sends a follower as many entries as its in-flight limit allows, or one message in the `probe` state. With
   * `evenEmpty`, sends an append even without entries, to find where the logs match.
   */
  send(progress: Progress, evenEmpty = false): void {
    const { log, archive, config, commitIndex } = this.#core
    if (progress.match >= commitIndex) progress.isRebuilding = false
    while (!progress.isPaused && !this.#isDeferred(progress)) {
      if (progress.next <= archive.baseIndex || this.#needsFoundation(progress)) {
        this.#snapshots.start(progress)
        return
      }
      if (progress.state === 'probe') {
        if (evenEmpty || progress.next <= log.lastIndex) this.#sendProbe(progress)
        return
      }
      if (progress.next <= log.baseIndex) return this.#readArchive(progress)
      if (progress.next > log.lastIndex) {
        if (evenEmpty) this.#sendAppend(progress, [])
        return
      }
      const isMissed = config.sharesPaths === true && progress.next <= commitIndex
      if (isMissed && progress.window === 'awaited') return
      const entries = log.cut(progress.next, config.appendBytesMax)
      if (isMissed && log.cutBytes >= PACED_BYTES_MIN && !this.#takeWindow(progress)) return
      this.#sendEntries(progress, entries, log.cutBytes)
      evenEmpty = false
    }
  }

  /** Sends the entries that the host has read from its log files. If it had none, the follower gets a snapshot. */
  onArchiveRead({ to, fromIndex, entries }: Extract<CatchUpEvent, { type: 'archive-read' }>): void {
    const { archive } = this.#core
    const progress = this.#tracker.get(to)
    if (progress?.readingFrom !== fromIndex) return
    progress.readingFrom = undefined
    const isWanted = progress.state === 'replicate' && progress.next === fromIndex
    if (entries.length === 0) archive.dropThrough(fromIndex)
    else if (isWanted && fromIndex > archive.baseIndex) this.#sendArchived(progress, entries)
    this.send(progress)
  }

  onWindowOpen(to: NodeId): void {
    const progress = this.#tracker.get(to)
    if (progress?.window !== 'awaited') return
    progress.window = 'open'
    this.send(progress)
    if (progress.window === 'open') progress.window = 'unasked'
  }

  onAppendResponse(progress: Progress, response: AppendResponse): void {
    if (!response.accepted) {
      this.#onRejected(progress, response)
      return
    }
    const moved = progress.acknowledge(response.matchIndex)
    if (progress.state === 'probe' && progress.match === response.matchIndex) progress.becomeReplicate()
    else if (progress.state === 'snapshot' && progress.match >= this.#core.archive.baseIndex) {
      // The follower has caught up without the snapshot, and the entries it needs next are in our log.
      this.#snapshots.end(progress)
      progress.becomeReplicate()
    }
    if (moved && this.advanceCommit()) this.#fastQuorum.completedBy(progress)
    progress.measureLag(this.#core.commitIndex, this.#core.nowMs)
    this.send(progress)
  }

  /**
   * Sends a follower the commit index immediately, because the follower or the leader is being removed from the group.
   * Normally the commit index travels with the next message, but there will be none.
   */
  lastWord(progress: Progress): void {
    if (progress.state !== 'snapshot' && progress.next > this.#core.archive.baseIndex)
      this.#sendAppend(progress, [])
  }

  /** Probes the follower once after a heartbeat interval without progress, because a message may have been lost. */
  retry(progress: Progress): void {
    const stuck = progress.match === progress.matchAtRetry && progress.match < progress.next - 1
    progress.matchAtRetry = progress.match
    if (progress.state === 'probe') {
      progress.probeSent = false
      this.send(progress, true)
    } else if (progress.state === 'replicate' && stuck) {
      if (progress.next <= this.#core.archive.baseIndex) {
        // The entry before `next` is compacted, so an empty append cannot refer to it. Probe from the match index
        // instead.
        progress.becomeProbe()
        this.send(progress)
        return
      }
      // Send an empty append that follows the last entry sent. The follower rejects it if any earlier entry was lost.
      this.#sendAppend(progress, [])
    }
  }

  /** Whether commits would not wait long for this follower if they needed it. */
  isNearlyCaughtUp({ state, match, currentAsOfMs }: Progress): boolean {
    const { log, commitIndex, nowMs } = this.#core
    if (state !== 'replicate') return false
    if (nowMs - currentAsOfMs <= SMALL_LAG.ms) return true
    if (match < log.baseIndex || commitIndex - match > SMALL_LAG.entries) return false
    return log.bytesBetween(match + 1, commitIndex) <= SMALL_LAG.bytes
  }

  /** Called when our own disk has persisted more entries. */
  onPersisted(): void {
    const self = this.#tracker.get(this.#core.id)
    if (self === undefined) return
    const durable = this.#core.persistence.durableIndex
    if (durable <= self.match) return
    self.match = durable
    this.advanceCommit()
  }

  /**
   * Only entries of our own term are committed by counting replicas; earlier entries commit with them (paper, figure
   * 8).
   */
  advanceCommit(): boolean {
    const { log, term, commitIndex } = this.#core
    const index = this.#tracker.committedIndex()
    if (index <= commitIndex || log.termAt(index) !== term) return false
    this.#uncommittedBytes -= log.bytesBetween(commitIndex + 1, index)
    assert(this.#uncommittedBytes >= 0, 'no more is committed than was appended')
    return this.#core.commitTo(index)
  }

  #isDeferred({ isPreferred, state, next }: Progress): boolean {
    return !isPreferred && state === 'replicate' && next > this.#releasedIndex
  }

  #onRejected(progress: Progress, response: AppendResponse): void {
    const refused = response.matchIndex
    if (progress.state === 'snapshot') {
      this.#snapshots.onRejected(progress, refused)
      return
    }
    if (refused <= progress.match) return
    if (progress.state === 'probe' && refused !== progress.next - 1) return
    const meeting = this.#core.archive.lastIndexWithTermAtMost(response.hintIndex, response.hintTerm)
    if (progress.state === 'replicate') progress.becomeProbe()
    progress.next = Math.max(Math.min(refused, meeting + 1), progress.match + 1)
    progress.probeSent = false
    this.send(progress, true)
  }

  /**
   * Whether the follower is a new learner with an empty log. Such a follower needs a snapshot even if our log was never
   * compacted, because the log records only membership changes, not the group's initial members.
   */
  #needsFoundation(progress: Progress): boolean {
    return progress.isLearner && progress.next === 1 && this.#core.appliedIndex > 0
  }

  /** Uses the room that the host has granted for one message, or else asks for it. */
  #takeWindow(progress: Progress): boolean {
    const isOpen = progress.window === 'open'
    progress.window = isOpen ? 'unasked' : 'awaited'
    if (!isOpen) this.#core.emit({ type: 'await-window', to: progress.id })
    return isOpen
  }

  #readArchive(progress: Progress): void {
    if (progress.readingFrom !== undefined) return
    progress.readingFrom = progress.next
    this.#core.emit({
      type: 'read-archive',
      to: progress.id,
      fromIndex: logIndex(progress.next),
      bytesMax: ARCHIVE_READ_BYTES,
    })
  }

  /** Sends as many of the entries as the window has room for, in messages of the usual size. */
  #sendArchived(progress: Progress, entries: readonly Entry[]): void {
    const { archive, config } = this.#core
    let [first, sizeBytes] = [0, 0]
    for (const [at, { index, term, data }] of entries.entries()) {
      assert(term === archive.termAt(index), 'the log files hold the entries that were compacted')
      sizeBytes += countedBytes(data)
      const next = entries[at + 1]
      if (next !== undefined && sizeBytes + countedBytes(next.data) <= config.appendBytesMax) continue
      if (progress.isPaused) return
      this.#sendEntries(progress, entries.slice(first, at + 1), sizeBytes)
      first = at + 1
      sizeBytes = 0
    }
  }

  #sendProbe(progress: Progress): void {
    const { log, config } = this.#core
    const isInMemory = progress.next > log.baseIndex && progress.next <= log.lastIndex
    const entries = isInMemory ? log.cut(progress.next, config.appendBytesMax) : []
    this.#sendAppend(progress, log.cutBytes <= PROBE_BYTES_MAX ? entries : [])
  }

  #sendEntries(progress: Progress, entries: readonly Entry[], sizeBytes: number): void {
    this.#sendAppend(progress, entries)
    progress.next += entries.length
    progress.inflights.add(progress.next - 1, sizeBytes)
  }

  #sendAppend(progress: Progress, entries: readonly Entry[]): void {
    const { id, term, archive, commitIndex } = this.#core
    const previous = progress.next - 1
    const previousTerm = archive.termAt(previous)
    assert(previousTerm !== undefined, 'what comes before the entries that are sent is known')
    this.#core.send({
      type: 'append-request',
      from: id,
      to: progress.id,
      term,
      previousLogIndex: logIndex(previous),
      previousLogTerm: previousTerm,
      commitIndex: logIndex(commitIndex),
      entries,
    })
    if (progress.state === 'probe') progress.probeSent = true
  }
}
