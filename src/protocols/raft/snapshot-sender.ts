import { assert } from '../../foundation/assert.ts'
import { logIndex } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { RaftEvent } from './event.ts'
import type { SnapshotMeta, SnapshotResponse } from './message.ts'
import type { ReadIndex } from './read-index.ts'
import type { Progress } from './tracker/progress.ts'
import { SnapshotTransfer } from './tracker/snapshot-transfer.ts'
import type { Tracker } from './tracker/tracker.ts'

/**
 * The leader aborts a snapshot transfer, and releases the snapshot, if the follower is silent for this many election
 * timeouts: one for each chunk that it has received, within these bounds. An abort wastes those chunks, because the next
 * snapshot is a newer one, whereas waiting delays log compaction.
 */
const SILENT_TIMEOUTS = { min: 10, max: 75 } as const

/**
 * The leader's side of a snapshot transfer (paper, section 7), for a follower that needs compacted entries. A few
 * chunks are sent ahead, and the follower reports which one it needs next.
 *
 * A timer cannot tell a lost chunk from a slow path, where repeats would crowd out the rest. So a chunk counts as lost
 * only once the follower has answered a heartbeat that was sent after it, and does not report that it is still writing.
 */
export class SnapshotSender {
  readonly #core: Core
  readonly #tracker: Tracker
  readonly #reads: Pick<ReadIndex, 'context'>

  constructor(core: Core, tracker: Tracker, reads: Pick<ReadIndex, 'context'>) {
    this.#core = core
    this.#tracker = tracker
    this.#reads = reads
  }

  get isSending(): boolean {
    return this.#tracker.peers.some(({ state }) => state === 'snapshot')
  }

  start(progress: Progress): void {
    progress.becomeSnapshot(new SnapshotTransfer())
    progress.retryAtMs = this.#core.nowMs + this.#core.config.heartbeatIntervalMs
    this.#readNextChunks(progress)
  }

  /** Ends a transfer that has completed, is no longer needed, or was aborted. */
  end(progress: Progress): void {
    if (progress.state === 'snapshot') this.#core.emit({ type: 'snapshot-done', to: progress.id })
  }

  onRead(event: Extract<RaftEvent, { type: 'snapshot-read' }>): void {
    const progress = this.#tracker.get(event.to)
    const transfer = progress?.transfer
    if (progress === undefined || transfer === undefined) return
    // Accept only the chunk that this transfer is waiting for. Any other chunk was read for an abandoned transfer.
    if (event.chunk !== transfer.reading || (transfer.meta ?? event.meta).index !== event.meta.index) return
    if (transfer.meta === undefined && event.meta.index < Math.max(1, this.#core.archive.baseIndex)) {
      // Abort the transfer, because the snapshot is empty or our log no longer has the entries after it. A later
      // attempt will get a newer snapshot.
      this.#abort(progress)
      return
    }
    transfer.meta ??= event.meta
    transfer.reading = undefined
    transfer.sent = event.chunk + 1
    transfer.chunkBytes = event.bytes.length
    transfer.contextBeforeChunk = this.#reads.context
    if (event.last) transfer.lastChunk = event.chunk
    this.#core.send({
      type: 'snapshot-chunk',
      from: this.#core.id,
      to: progress.id,
      term: this.#core.term,
      meta: event.meta,
      chunk: event.chunk,
      last: event.last,
      bytes: event.bytes,
    })
    this.#readNextChunks(progress)
  }

  onReadFailed(event: Extract<RaftEvent, { type: 'snapshot-read-failed' }>): void {
    const progress = this.#tracker.get(event.to)
    if (progress?.transfer !== undefined) this.#abort(progress)
  }

  /** Returns true if the follower has installed the snapshot and can be sent entries again. */
  onResponse(progress: Progress, response: SnapshotResponse): boolean {
    const transfer = progress.transfer
    if (response.installed) {
      // Record that the follower has everything up to the snapshot's index. This is true even if the response belongs
      // to an earlier transfer.
      progress.acknowledge(response.index)
      if (progress.state !== 'snapshot' || progress.match < this.#core.archive.baseIndex) return false
      this.end(progress)
      progress.becomeReplicate()
      return true
    }
    if (transfer?.meta === undefined || transfer.meta.index !== response.index) return false
    transfer.hasReported = true
    // The acknowledged count can decrease, because a restarted follower loses the chunks it had received.
    transfer.acknowledged = response.nextChunk
    // Skip the chunks that the follower already has from an abandoned transfer. The newest of them is read again, to
    // find out whether it is the snapshot's final chunk.
    transfer.requested = Math.max(transfer.requested, response.nextChunk - 1)
    this.#readNextChunks(progress)
    return false
  }

  /** Retransmits the chunks that were lost. It is called when the follower responds to a heartbeat. */
  retry(progress: Progress): void {
    const transfer = progress.transfer
    assert(transfer !== undefined, 'a follower in the snapshot state has a transfer')
    if (!transfer.hasReported && (transfer.reading === undefined || transfer.sent > transfer.acknowledged)) {
      if (transfer.meta !== undefined && transfer.acknowledged > transfer.lastChunk)
        this.#inquire(progress, transfer.meta)
      else if (progress.readContext > transfer.contextBeforeChunk) {
        if (transfer.acknowledged > 0) mark('raft/snapshot-resumed')
        transfer.rewind()
      }
    }
    transfer.hasReported = false
    this.#readNextChunks(progress)
  }

  /**
   * Restarts a snapshot transfer whose chunks the follower has lost. The leader detects this when the follower
   * acknowledges every chunk, but then rejects the empty append that checks for the installed snapshot.
   */
  onRejected(progress: Progress, index: number): void {
    const transfer = progress.transfer
    if (transfer?.meta?.index !== index || transfer.acknowledged <= transfer.lastChunk) return
    transfer.acknowledged = 0
    transfer.rewind()
  }

  onTick(): void {
    const { nowMs, config } = this.#core
    for (const progress of this.#tracker.peers) {
      if (progress.state !== 'snapshot') continue
      const { min, max } = SILENT_TIMEOUTS
      const timeouts = Math.min(max, Math.max(min, progress.transfer!.acknowledged))
      if (nowMs - progress.lastHeardMs > timeouts * config.electionTimeoutMs) this.#abort(progress)
    }
  }

  stop(): void {
    for (const progress of this.#tracker.peers) this.end(progress)
  }

  /** After all chunks are acknowledged, an empty append cheaply checks whether the follower has installed them. */
  #inquire(progress: Progress, meta: SnapshotMeta): void {
    this.#core.send({
      type: 'append-request',
      from: this.#core.id,
      to: progress.id,
      term: this.#core.term,
      previousLogIndex: meta.index,
      previousLogTerm: meta.term,
      commitIndex: meta.index,
      entries: [],
    })
  }

  /**
   * Aborts a snapshot transfer, and returns the follower to the `probe` state. If it still needs a snapshot, its next
   * heartbeat response starts a new transfer.
   */
  #abort(progress: Progress): void {
    this.end(progress)
    progress.becomeProbe()
    progress.probeSent = true
  }

  #readNextChunks(progress: Progress): void {
    const transfer = progress.transfer!
    const chunk = transfer.nextToRead()
    if (chunk === undefined) return
    const index = transfer.meta === undefined ? undefined : logIndex(transfer.meta.index)
    this.#core.emit({ type: 'read-snapshot', to: progress.id, index, chunk })
  }
}
