import { assert } from '../../../foundation/assert.ts'
import type { LogIndex, NodeId } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import type { RaftEvent } from '../../../protocols/raft/event.ts'
import type { SnapshotMeta } from '../../../protocols/raft/message.ts'
import type { SnapshotReceiver, Table, TableSnapshot } from '../../storage/table/table.ts'
import type { RebuildThrottle } from '../options/rebuild-throttle.ts'
import type { CatchUpWindows } from './catch-up-windows.ts'

/** A Raft event without its `nowMs` field, which the group adds when it passes the event to the Raft core. */
type Timeless<Event> = Event extends { nowMs: number } ? Omit<Event, 'nowMs'> : never
export type TransferEvent = Timeless<
  Extract<
    RaftEvent,
    { type: 'snapshot-read' | 'snapshot-read-failed' | 'snapshot-written' | 'snapshot-installed' }
  >
>

export interface SnapshotTransferDependencies {
  readonly table: Table
  /** Called when a snapshot cannot be stored because the disk has failed. */
  readonly failed: (error: Error) => never
  /** Makes the applied state durable in a table that does not depend on the log. */
  readonly flush: (done: () => void) => void
  readonly step: (event: TransferEvent) => void
  readonly throttleFor: (to: NodeId) => RebuildThrottle | undefined
  readonly windows: CatchUpWindows
}

/**
 * Performs the core's snapshot effects: reads chunks of the durable table for followers that are too far
 * behind the log, and stores the chunks that a leader sends. Sending uses a separate view and never blocks
 * writes. Receiving changes the table only once the snapshot is complete.
 */
export class SnapshotTransfers {
  readonly #table: Table
  readonly #flush: (done: () => void) => void
  readonly #step: (event: TransferEvent) => void
  /** Called when a snapshot cannot be stored because the disk has failed. */
  readonly #failed: (error: Error) => never
  readonly #throttleFor: SnapshotTransferDependencies['throttleFor']
  readonly #windows: CatchUpWindows
  readonly #outgoing = new Map<NodeId, TableSnapshot>()
  /**
   * The followers that are waiting for a flush before their snapshot can be opened. The value identifies the follower's
   * latest request, so that earlier requests are ignored.
   */
  readonly #opening = new Map<NodeId, object>()
  #incoming: { readonly meta: SnapshotMeta; readonly receiver: SnapshotReceiver } | undefined
  #receivedBytes = 0

  constructor(dependencies: SnapshotTransferDependencies) {
    this.#table = dependencies.table
    this.#failed = dependencies.failed
    this.#flush = dependencies.flush
    this.#step = dependencies.step
    this.#throttleFor = dependencies.throttleFor
    this.#windows = dependencies.windows
  }

  /** The bytes that have arrived of the latest snapshot. */
  get receivedBytes(): number {
    return this.#receivedBytes
  }

  read(to: NodeId, index: LogIndex | undefined, chunk: number): void {
    if (index === undefined) return this.#open(to, chunk)
    const snapshot = this.#outgoing.get(to)
    if (snapshot?.position.index !== index) return this.#step({ type: 'snapshot-read-failed', to })
    const throttle = this.#throttleFor(to)
    if (throttle === undefined) return this.#read(to, snapshot, chunk)
    throttle.whenReady(() => {
      if (this.#outgoing.get(to) === snapshot) this.#read(to, snapshot, chunk)
    })
  }

  /**
   * Flushes the table so that it does not depend on the log, and then opens a snapshot of it for a follower. After an
   * ordinary flush, the table's change feed refers to this node's log, which the follower does not have.
   */
  #open(to: NodeId, chunk: number): void {
    this.done(to)
    const opening = {}
    this.#opening.set(to, opening)
    this.#flush(() => {
      if (this.#opening.get(to) !== opening) return
      this.#opening.delete(to)
      // Nothing is durable in the table yet, so a snapshot would be useless. Report a failure; the Raft core will ask
      // again.
      if (this.#table.durablePosition.index === 0) return this.#step({ type: 'snapshot-read-failed', to })
      mark('node/snapshot-sent')
      const snapshot = this.#table.openSnapshot()
      this.#outgoing.set(to, snapshot)
      this.#read(to, snapshot, chunk)
    })
  }

  #read(to: NodeId, source: TableSnapshot, chunk: number): void {
    source.read(chunk, (bytes, last) => {
      if (this.#outgoing.get(to) !== source) return
      this.#throttleFor(to)?.spend(bytes.length)
      this.#windows.whenOpen(to, () => {
        if (this.#outgoing.get(to) === source)
          this.#step({ type: 'snapshot-read', to, meta: source.position, chunk, last, bytes })
      })
    })
  }

  done(to: NodeId): void {
    this.#opening.delete(to)
    this.#outgoing.get(to)?.close()
    this.#outgoing.delete(to)
  }

  write(meta: SnapshotMeta, chunk: number, bytes: Uint8Array): void {
    this.#receivedBytes = bytes.length + (chunk === 0 ? 0 : this.#receivedBytes)
    if (chunk === 0) {
      this.#incoming?.receiver.discard()
      this.#incoming = { meta, receiver: this.#table.receiveSnapshot(meta) }
    }
    const incoming = this.#incoming
    assert(incoming?.meta.index === meta.index, 'chunks follow the first one of their snapshot')
    incoming.receiver.write(chunk, bytes, (error) => {
      // Ignore a write error if this snapshot has been abandoned. Acknowledge the chunk even then, because the Raft
      // core counts the chunks that are still being written.
      if (error !== undefined && this.#incoming === incoming) this.#failed(error)
      this.#step({ type: 'snapshot-written', index: meta.index, chunk })
    })
  }

  /** Calls `installed` after the snapshot is durably in the table, and before the core is notified. */
  install(meta: SnapshotMeta, installed: () => void): void {
    const incoming = this.#incoming
    assert(incoming?.meta.index === meta.index, 'what is installed was received')
    this.#incoming = undefined
    incoming.receiver.install((error) => {
      if (error !== undefined) return this.#failed(error)
      mark('node/snapshot-installed')
      installed()
      this.#step({ type: 'snapshot-installed', index: meta.index })
    })
  }

  close(): void {
    this.#opening.clear()
    for (const snapshot of this.#outgoing.values()) snapshot.close()
    this.#outgoing.clear()
    this.#incoming?.receiver.discard()
    this.#incoming = undefined
  }
}
