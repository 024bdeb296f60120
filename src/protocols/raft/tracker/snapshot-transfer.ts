import type { SnapshotMeta } from '../message.ts'

/** Maximum number of chunks in flight. */
const SNAPSHOT_WINDOW = 4

/**
 * The state of a snapshot transfer to one follower. `acknowledged` counts the chunks that the follower has received,
 * and `requested` those that the leader has asked its storage to read. Chunks are read one at a time, because their
 * total is unknown until the last one is read.
 */
export class SnapshotTransfer {
  /**
   * The snapshot's metadata, known once the first chunk is read. Its index identifies the snapshot in the follower's
   * responses.
   */
  meta: SnapshotMeta | undefined
  acknowledged = 0
  requested = 0
  /** The number of the chunk after the latest one that was sent, and the size of that one. */
  sent = 0
  chunkBytes = 0
  /** The chunk that the host is currently reading. */
  reading: number | undefined
  /** The last chunk's position, once it was read. */
  lastChunk = Number.POSITIVE_INFINITY
  /** Whether the follower has reported on this snapshot since the last retry check. */
  hasReported = true
  /** The context of the last heartbeat that was sent before the latest chunk. */
  contextBeforeChunk = 0

  get inflightBytes(): number {
    return Math.max(0, this.sent - this.acknowledged) * this.chunkBytes
  }

  /**
   * The next chunk to request from the host. Undefined while a read is pending, the window is full, or no chunk is
   * left.
   */
  nextToRead(): number | undefined {
    if (this.reading !== undefined || this.requested > this.lastChunk) return undefined
    if (this.requested >= this.acknowledged + SNAPSHOT_WINDOW) return undefined
    this.reading = this.requested++
    return this.reading
  }

  /** Restarts from the chunk that the follower needs, after a loss. */
  rewind(): void {
    this.requested = this.acknowledged
    this.sent = this.acknowledged
    this.reading = undefined
  }
}
