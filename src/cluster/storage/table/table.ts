import type { GroupId, LogIndex, Term } from '../../../foundation/ids.ts'
import type { Membership } from '../../../protocols/raft/membership.ts'

/** The log position that a table's state reflects. It changes atomically with the rows. */
export interface TablePosition {
  readonly index: LogIndex
  readonly term: Term
  readonly membership: Membership
}

/** A put or delete of one row. An undefined `value` deletes the row. */
export interface RowChange {
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
}

export interface Row {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/**
 * The rows of one group's state machine, ordered by key (`memcmp` order).
 *
 * `commit` makes a batch and its position visible atomically, in memory. `flush` makes the visible state durable in one
 * step, off the event loop. After a crash, a table has exactly the rows and position of its last finished flush.
 */
export interface Table {
  readonly position: TablePosition
  /** The position that survives a crash. The log may be truncated up to it and no further. */
  readonly durablePosition: TablePosition
  /** Bytes of committed rows that are not yet durable: what a flush would write. */
  readonly unflushedBytes: number

  /** Measures the disk that the table is on. A table in memory omits it. */
  diskSpace?(): DiskSpace | undefined

  /**
   * Returns the key's current value, or undefined if it has none. If `bytesMax` is given, the table is allowed to
   * truncate the value to that length. The caller must not modify the returned bytes.
   */
  get(key: Uint8Array, bytesMax?: number): Uint8Array | undefined
  /**
   * The rows in [from, to), ascending or descending. An undefined `to` means no upper bound. The iterator is valid
   * until the next `commit`.
   */
  scan(from: Uint8Array, to: Uint8Array | undefined, reverse?: boolean): Iterable<Row>
  commit(changes: readonly RowChange[], position: TablePosition): void
  /**
   * Flushes, and calls back with the durable position. Calls made during a flush share the next one.
   *
   * A flush may start later than requested, and includes everything committed by then. `prepare` is called right before
   * it starts, so rows that `prepare` commits are flushed at exactly the position they were computed for.
   */
  flush(done: (durable: TablePosition) => void, prepare?: () => void): void

  /** Notifies the observer of every later change, until the returned function is called. */
  observe(observer: TableObserver): () => void
  /**
   * A view that later commits do not change, for a paged range read. The number of views is limited, so close it after
   * use.
   */
  freeze(): FrozenTable
  /** A view of the durable state, to be sent to a follower; survives flushes until it is closed. */
  openSnapshot(): TableSnapshot
  /** Starts receiving a snapshot, and discards any unfinished one. */
  receiveSnapshot(position: TablePosition): SnapshotReceiver
}

export interface TableObserver {
  committed(changes: readonly RowChange[]): void
  /** Called when an installed snapshot has replaced all rows of the table. */
  replaced(): void
}

export interface FrozenTable {
  readonly position: TablePosition
  scan(from: Uint8Array, to: Uint8Array | undefined, reverse?: boolean): Iterable<Row>
  close(): void
}

export interface TableSnapshot {
  readonly position: TablePosition
  /** Reads the snapshot's chunk number `chunk`, which holds about `chunkBytes` of rows. Any chunk may be read again. */
  read(chunk: number, done: (bytes: Uint8Array, last: boolean) => void): void
  close(): void
}

export interface SnapshotReceiver {
  /**
   * Stores one snapshot chunk. Chunks must be written in order, starting at 0, and the writes complete in that order.
   */
  write(chunk: number, bytes: Uint8Array, done: (error: Error | undefined) => void): void
  /** Puts and removes rows in the received snapshot, in any key order. Their bytes must not be modified afterwards. */
  change(changes: readonly RowChange[], done: (error: Error | undefined) => void): void
  /**
   * Replaces the table's rows and position with the received snapshot, durably and atomically. `position` overrides the
   * one given at the start.
   */
  install(done: (error: Error | undefined) => void, position?: TablePosition): void
  discard(): void
}

/** All tables of a node. */
export interface TableStore {
  /** Opens the table of a group; an unknown group starts empty at index 0 with `initial` as its membership. */
  open(group: GroupId, initial: Membership): Table
  close(done: () => void): void
}

export interface DiskSpace {
  /** The space that is safe to rely on. It includes part of the space of deleted rows. */
  readonly freeBytes: number
  /** The rest of the space of deleted rows, which new rows can use, but the log cannot. */
  readonly reusableBytes?: number
  readonly sizeBytes: number
  /** The size of the rows of all tables on this disk. */
  readonly tablesBytes?: number
}
