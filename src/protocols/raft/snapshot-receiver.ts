import { term as asTerm, logIndex, type NodeId, type Term } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import { noMembers } from './membership.ts'
import type { SnapshotChunk, SnapshotMeta } from './message.ts'

/**
 * A snapshot that is being received from one leader. If another leader sends the same snapshot, the transfer starts
 * over, because its chunk boundaries may differ.
 */
interface Incoming {
  readonly meta: SnapshotMeta
  readonly from: NodeId
  readonly term: Term
  /** The number of chunks passed to the host. */
  received: number
  /** The number of chunks that the host has written. Only these are acknowledged. */
  written: number
  lastChunk: number
}

/**
 * The follower's side of a snapshot transfer. First all chunks are written, then the state machine's data is replaced
 * in one durable step, then the log is reset. A crash between the last two steps leaves the state machine ahead of its
 * log, which `Raft` repairs at startup.
 */
export class SnapshotReceiver {
  readonly #core: Core
  #incoming: Incoming | undefined
  /** Chunk writes that the host has not confirmed, from this stream or an abandoned one. */
  #writing = 0

  constructor(core: Core) {
    this.#core = core
  }

  /** Whether a snapshot that is ahead of our commit index is being received. */
  get isInProgress(): boolean {
    return this.#incoming !== undefined && this.#incoming.meta.index > this.#core.commitIndex
  }

  /**
   * Discards a removed node's data, by installing an empty snapshot at its current applied index. Returns false if the
   * node is busy.
   */
  empty(bytes: Uint8Array): boolean {
    const core = this.#core
    const { id, appliedIndex: index } = core
    const isBusy = core.role === 'leader' || core.installing || this.#writing > 0
    if (isBusy || index === 0 || index !== core.commitIndex) return false
    core.membership = noMembers
    const meta = { index: logIndex(index), term: core.log.termAt(index)!, membership: core.membership }
    // This node made the snapshot itself, so there is no leader to respond to. Term 0 is always stale, which suppresses
    // the responses.
    this.#incoming = { meta, from: id, term: asTerm(0), received: 1, written: 0, lastChunk: 0 }
    this.#writing++
    core.emit({ type: 'write-snapshot', meta, chunk: 0, last: true, bytes })
    return true
  }

  onChunk(chunk: SnapshotChunk): void {
    const core = this.#core
    const { meta } = chunk
    const incoming = this.#incoming
    if (core.installing) {
      // Ignore chunks while a snapshot is being installed. The installation is acknowledged when it finishes, and any
      // other snapshot must wait until then.
      return
    }
    if (core.isEmptied) {
      if (meta.index <= core.commitIndex) return
    } else if (meta.index <= core.commitIndex || core.log.termAt(meta.index) === meta.term) {
      // This node already has every entry that the snapshot covers, so skip the transfer. A snapshot covers only
      // committed entries, so the commit index can advance.
      core.commitTo(meta.index)
      this.#incoming = undefined
      this.#respondInstalled(meta.index, chunk.from)
      return
    }
    const same =
      incoming !== undefined &&
      incoming.term === chunk.term &&
      incoming.meta.index === meta.index &&
      incoming.meta.term === meta.term
    if (!same) {
      if (incoming !== undefined && incoming.term === chunk.term && incoming.meta.index > meta.index) return
      if (chunk.chunk !== 0) {
        this.#respond(meta.index, chunk.from, 0)
        return
      }
      // Start a new transfer only after all chunk writes of the previous one have completed. The host's confirmations
      // carry only the snapshot index and chunk number, so they could be mistaken for the new transfer's.
      if (this.#writing > 0) return
      this.#incoming = {
        meta,
        from: chunk.from,
        term: chunk.term,
        received: 0,
        written: 0,
        lastChunk: Number.POSITIVE_INFINITY,
      }
    }
    this.#take(this.#incoming!, chunk)
  }

  /**
   * Answers a leader that asks whether the snapshot at `index` is installed yet. Returns false if no installation is in
   * progress, so that the leader restarts the transfer.
   */
  onInquiry(index: number): boolean {
    const incoming = this.#incoming
    if (!this.#core.installing || incoming?.meta.index !== index) return false
    this.#respond(index, incoming.from, incoming.written, incoming.term)
    return true
  }

  /** Tells the leader that chunks have arrived and wait for the disk, so that it does not take them for lost. */
  onHeartbeat(): void {
    const incoming = this.#incoming
    if (incoming !== undefined && incoming.received > incoming.written)
      this.#respond(incoming.meta.index, incoming.from, incoming.written, incoming.term)
  }

  onWritten(index: number, chunk: number): void {
    const incoming = this.#incoming
    this.#writing--
    if (incoming === undefined || incoming.meta.index !== index || chunk !== incoming.written) return
    incoming.written++
    this.#respond(index, incoming.from, incoming.written, incoming.term)
    if (incoming.written <= incoming.lastChunk) return
    if (index <= this.#core.commitIndex && !this.#core.isEmptied) {
      // Discard the snapshot: entries appended meanwhile have taken this node past it, so installing it would roll the
      // state back.
      mark('raft/snapshot-overtaken')
      this.#incoming = undefined
      this.#respondInstalled(index, incoming.from, incoming.term)
      return
    }
    this.#core.installing = true
    this.#core.emit({ type: 'install-snapshot', meta: incoming.meta })
  }

  onInstalled(index: number): void {
    const core = this.#core
    const incoming = this.#incoming
    if (!core.installing || incoming?.meta.index !== index) return
    const { meta } = incoming
    this.#incoming = undefined
    core.installing = false
    // Keep the log, which may have grown during the installation, only if it contains the snapshot's last entry.
    // Otherwise the log is behind the committed state or conflicts with it.
    if (core.log.termAt(meta.index) !== meta.term) {
      core.log.reset(meta.index, meta.term)
      core.persistence.wasReset()
    }
    core.commitIndex = Math.max(core.commitIndex, meta.index)
    core.appliedIndex = meta.index
    if (core.config.appointed === undefined) {
      core.membership = meta.membership
      core.emit({ type: 'membership', membership: meta.membership, index: meta.index })
    }
    this.#respondInstalled(meta.index, incoming.from, incoming.term)
  }

  #take(incoming: Incoming, chunk: SnapshotChunk): void {
    if (chunk.chunk !== incoming.received || chunk.chunk > incoming.lastChunk) {
      // A duplicate or reordered chunk. Report the chunk that is needed, and the leader continues from there.
      this.#respond(incoming.meta.index, incoming.from, incoming.written)
      return
    }
    incoming.received++
    this.#writing++
    if (chunk.last) incoming.lastChunk = chunk.chunk
    this.#core.emit({
      type: 'write-snapshot',
      meta: incoming.meta,
      chunk: chunk.chunk,
      last: chunk.last,
      bytes: chunk.bytes,
    })
  }

  #respond(index: number, to: NodeId, nextChunk: number, inTerm: Term = this.#core.term): void {
    const { id, term } = this.#core
    if (inTerm !== term) return
    const response = {
      type: 'snapshot-response',
      from: id,
      to,
      term,
      index: logIndex(index),
      nextChunk,
    } as const
    this.#core.send({ ...response, installed: false })
  }

  /**
   * Tells the leader that the snapshot is installed. That implies that everything up to `index` is durable, so the
   * response waits for pending disk writes.
   */
  #respondInstalled(index: number, to: NodeId, inTerm: Term = this.#core.term): void {
    const { id, term } = this.#core
    if (inTerm !== term) return
    const response = {
      type: 'snapshot-response',
      from: id,
      to,
      term,
      index: logIndex(index),
      nextChunk: 0,
    } as const
    this.#core.persistence.hold({ ...response, installed: true })
  }
}
