import { equalBytes } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type GroupId, type LogIndex, logIndex, type NodeId } from '../../../foundation/ids.ts'
import { DURE_VERSION } from '../../../foundation/version.ts'
import type { StoredFormat } from '../../../ports/key-value/store-format.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { BackupHeader, MissingData } from '../../storage/snapshot/backup-format.ts'
import { decodeChunk } from '../../storage/table/chunk-codec.ts'
import type { Table, TablePosition, TableSnapshot } from '../../storage/table/table.ts'
import { encodeCommand } from '../../wire/command/codec.ts'
import type { Request } from '../../wire/envelope/envelope.ts'
import type { OpenCallback } from '../options/node-options.ts'
import type { Reply } from '../routing/open-requests.ts'
import { space, viewOf } from '../state-machine/row.ts'
import { decodeVersionRow, versionRowKey } from '../state-machine/version-row.ts'

/**
 * An open snapshot: a header, then its chunks in order. Close it after use, because it keeps the storage engine from
 * reusing disk pages.
 */
export interface SnapshotSource {
  readonly header: BackupHeader
  /** The next chunk; undefined after the last. One call at a time. */
  next(done: OpenCallback<Uint8Array>): void
  close(): void
}

/** The snapshots of all of a cluster's data, as one sequence of chunks. */
export interface BackupSource extends SnapshotSource {
  /**
   * The data that could not be included in the backup. The list is complete only after the last chunk was read, and is
   * always empty without `allowIncomplete`.
   */
  readonly missing: readonly MissingData[]
}

export interface SnapshotRequest {
  readonly group: GroupId
  readonly timeoutMs: number
  /**
   * Whether the leader must confirm that the snapshot includes every acknowledged write. If false, the snapshot has
   * whatever the replica has applied.
   */
  readonly isConfirmed: boolean
}

export interface BackupDependencies {
  readonly runtime: Runtime
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly table: Table
  /** Whether the group has a lease, or a key with a TTL. It may read the table. */
  readonly canExpire: () => boolean
  /** Flushes the state machine's applied changes to its table on disk. */
  readonly flush: (done: () => void) => void
  readonly request: (request: Request, timeoutMs: number, reply: Reply) => void
}

/** The maximum number of open snapshots. Each one keeps the storage engine from reusing disk pages. */
const OPEN_MAX = 2
/** How often to check whether this node has applied the log up to the index that the backup must include. */
const POLL_MS = 5
const RETRY_MS = 50
/** The share of the timeout for which a backup waits for log time to advance. */
const ADVANCE_SHARE = 0.1

/**
 * Serves backups from a node's own table.
 *
 * 1. A strong read gets the read point: the leader's committed and applied index. It covers every write acknowledged
 * before the call.
 * 2. This node waits until it has applied that index, and flushes until it is durable.
 * 3. A snapshot of the durable table is read chunk by chunk, at the caller's pace. Writes continue meanwhile.
 */
export class Backups {
  readonly #dependencies: BackupDependencies
  readonly #open = new Set<TableSnapshot>()
  #preparing = 0
  #isClosed = false

  constructor(dependencies: BackupDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Opens a snapshot that includes every write acknowledged before the call. With `isConfirmed` false, the leader is
   * not asked, and the snapshot has whatever this node has applied.
   *
   * Errors: `overloaded` when two snapshots are open already; `unavailable`, `not-leader` or `timeout` when no leader
   * reports its commit index, or this node does not catch up with that index in time.
   */
  open(timeoutMs: number, done: OpenCallback<SnapshotSource>, isConfirmed = true): void {
    if (this.#open.size + this.#preparing >= OPEN_MAX) {
      const message = `${OPEN_MAX} backups are being read from this node already: wait for one to end, or ask another node`
      return done(new DureError('overloaded', message, { retryable: true, retryAfterMs: 5_000 }), undefined)
    }
    this.#preparing++
    const deadlineMs = this.#nowMs() + timeoutMs
    const finish: OpenCallback<SnapshotSource> = (error, source) => {
      this.#preparing--
      done(error, source)
    }
    if (isConfirmed)
      this.#readPoint(deadlineMs, finish, (index) => this.#advanceTime(index, deadlineMs, finish))
    else this.#whenDurable(this.#dependencies.table.position.index, deadlineMs, finish)
  }

  /** Closes all open snapshots. */
  close(): void {
    this.#isClosed = true
    for (const snapshot of this.#open) snapshot.close()
    this.#open.clear()
  }

  /**
   * Log time advances only with a command, so the TTLs in the snapshot of an idle group would otherwise be too long.
   * A failure is ignored, because a group that refuses writes must still be backed up.
   */
  #advanceTime(index: LogIndex, deadlineMs: number, done: OpenCallback<SnapshotSource>): void {
    const { canExpire, request } = this.#dependencies
    const openAt = (at: LogIndex): void => this.#whenDurable(at, deadlineMs, done)
    let isNeeded: boolean
    try {
      isNeeded = !this.#isClosed && canExpire()
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return done(error, undefined)
    }
    if (!isNeeded) return openAt(index)
    const command = encodeCommand({ kind: 'advance-time', logTimeMs: 0 })
    const timeoutMs = Math.max(1, (deadlineMs - this.#nowMs()) * ADVANCE_SHARE)
    request({ kind: 'command', command }, timeoutMs, (response) => {
      if (response.status === 'error') openAt(index)
      else this.#readPoint(deadlineMs, done, openAt)
    })
  }

  /**
   * Asks the leader for the log index that the backup must include. Retries until the deadline, because a failed leader
   * is replaced within a second or two.
   */
  #readPoint(deadlineMs: number, done: OpenCallback<SnapshotSource>, next: (index: LogIndex) => void): void {
    const leftMs = Math.max(1, deadlineMs - this.#nowMs())
    this.#dependencies.request({ kind: 'cursor' }, leftMs, (response) => {
      if (response.status === 'cursor') {
        // The returned cursor points to the start of the next log entry, so the last committed index is one lower.
        return next(logIndex(response.position.index - 1))
      }
      if (response.status !== 'error') {
        return done(
          new DureError('protocol', `expected a cursor, got the response ${response.status}`),
          undefined,
        )
      }
      const { code, message, retryable } = response
      if (retryable && !this.#isClosed && this.#nowMs() + RETRY_MS < deadlineMs) {
        this.#dependencies.runtime.timer(RETRY_MS, () => this.#readPoint(deadlineMs, done, next))
        return
      }
      done(new DureError(code, `no read point for the backup: ${message}`, { retryable }), undefined)
    })
  }

  /** `seen` is the version row at `index`. The snapshot has the same row if the table still has it once `index` is durable. */
  #whenDurable(
    index: LogIndex,
    deadlineMs: number,
    done: OpenCallback<SnapshotSource>,
    seen?: Uint8Array,
  ): void {
    const { table, flush, runtime } = this.#dependencies
    if (this.#isClosed) return done(closed(), undefined)
    if (table.position.index >= index) {
      const row = new Uint8Array(table.get(versionRowKey) ?? [])
      if (seen === undefined || !equalBytes(seen, row))
        return this.#whenDurable(table.position.index, deadlineMs, done, row)
      if (table.durablePosition.index >= index)
        return this.#begin(row.length === 0 ? undefined : decodeVersionRow(row).store, done)
    }
    if (this.#nowMs() >= deadlineMs) {
      const message = `this node applied only ${table.position.index} of ${index} entries in time: raise the timeout, or ask another node`
      return done(new DureError('timeout', message, { retryable: true }), undefined)
    }
    const again = (): void => this.#whenDurable(index, deadlineMs, done, seen)
    if (table.position.index >= index) flush(again)
    else runtime.timer(POLL_MS, again)
  }

  #begin(store: StoredFormat | undefined, done: OpenCallback<SnapshotSource>): void {
    let snapshot: TableSnapshot
    try {
      snapshot = this.#dependencies.table.openSnapshot()
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return done(error, undefined)
    }
    this.#open.add(snapshot)
    // Read the first chunk now, because it contains the group's replicated clock (log time), which the backup header
    // needs.
    snapshot.read(0, (first, isLast) => {
      if (!this.#open.has(snapshot)) return done(closed(), undefined)
      const source = this.#source(snapshot, first, isLast)
      done(undefined, { ...source, header: { ...source.header, ...(store && { store }) } })
    })
  }

  #source(snapshot: TableSnapshot, first: Uint8Array, isOnly: boolean): SnapshotSource {
    let chunk = 0
    let last = isOnly ? 0 : Number.POSITIVE_INFINITY
    return {
      header: this.#header(snapshot.position, first),
      next: (done) => {
        if (!this.#open.has(snapshot)) return done(closed(), undefined)
        if (chunk > last) return done(undefined, undefined)
        if (chunk++ === 0) return done(undefined, first)
        const number = chunk - 1
        snapshot.read(number, (bytes, isLast) => {
          if (isLast) last = number
          done(undefined, bytes)
        })
      },
      close: () => {
        if (this.#open.delete(snapshot)) snapshot.close()
      },
    }
  }

  #header({ index, term, membership }: TablePosition, first: Uint8Array): BackupHeader {
    const { clusterId, nodeId, runtime } = this.#dependencies
    return {
      clusterId,
      nodeId,
      index: logIndex(index),
      term,
      membership,
      logTimeMs: logTimeIn(first),
      version: DURE_VERSION,
      createdAtMs: runtime.clock.wallMs(),
    }
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}

/** Reads the Raft group's replicated clock (log time), which is the first row of a snapshot's first chunk. */
function logTimeIn(chunk: Uint8Array): number {
  const [row] = decodeChunk(chunk)
  return row?.key[0] === space.time ? viewOf(row.value).getFloat64(0) : 0
}

const closed = (): DureError =>
  new DureError('closed', 'the node is closing: ask another node for the backup', { retryable: true })
