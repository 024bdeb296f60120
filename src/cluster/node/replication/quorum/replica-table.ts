import { concatBytes, prefixEnd, text, utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { type LogIndex, logIndex, term } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { slotOf } from '../../../../protocols/placement/placement.ts'
import {
  isSameWrite,
  mergeReplicaValues,
  type ReplicaValue,
} from '../../../../protocols/quorum/replica-value.ts'
import { checksumOf, SlotChecksums } from '../../../../protocols/quorum/slot-checksums.ts'
import type { Entry } from '../../../../protocols/raft/entry.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { Log } from '../../../storage/log/log.ts'
import type { RowChange, Table, TablePosition } from '../../../storage/table/table.ts'
import { ByteReader } from '../../../wire/bytes/byte-reader.ts'
import { ByteWriter } from '../../../wire/bytes/byte-writer.ts'
import { readRows, writeRows } from '../../../wire/envelope/rows-codec.ts'
import { QUORUM_REPLICAS_GROUP, type RecoveredQuorumReplicas } from '../../group/startup/recover.ts'
import type { StorageOptions } from '../../options/node-options.ts'
import {
  numberAt,
  rowContent,
  rowVersion,
  storedRow,
  systemRowKey,
  userRowKey,
  userRowValue,
  userSpaceEnd,
} from '../../state-machine/row.ts'
import { copyOf, headOf, headRow, replicaRow } from './replica-codec.ts'

interface ReplicaTableDependencies {
  readonly runtime: Runtime
  readonly log: Log
  readonly storage: StorageOptions
  /**
   * The keyspaces being removed, for which writes are ignored. Omitted when a stopped node's files are only inspected.
   */
  readonly keyspaces?: { readonly removals: ReadonlyMap<string, unknown> }
  /** Called when a value with a TTL has been written. */
  readonly onExpiring?: () => void
}

export interface ExpiringKey {
  readonly key: Uint8Array
  readonly expiresAtMs: number
}

const ONLY_TERM = term(1)
/** The operation codes in the first byte of a log entry. They are stored on disk, so they must never change. */
const MERGE = 1
const DROP = 2
const DROPPED_ROWS_MAX = 500
const SLAB_BYTES = 1_024
const REFERENCE_FROM_BYTES = 4_096

/**
 * Stores this node's rows of leaderless keyspaces.
 *
 * A write goes to the node's log first, and reaches the table only after the log is synced, so a read never returns
 * data that a crash could lose. Merging a write is idempotent, so the log can safely be replayed after a restart.
 */
export class ReplicaTable {
  readonly #dependencies: ReplicaTableDependencies
  readonly #table: Table
  readonly #writer = new ByteWriter(SLAB_BYTES, REFERENCE_FROM_BYTES)
  readonly #sums = new Map<string, SlotChecksums>()
  readonly #inFlight = new Map<string, { readonly copy: ReplicaValue; writes: number }>()
  #lastIndex: LogIndex
  #timer: Timer | undefined
  #isFlushing = false
  #isClosed = false

  constructor(dependencies: ReplicaTableDependencies, { table, log }: RecoveredQuorumReplicas) {
    this.#dependencies = dependencies
    this.#table = table
    if (table.position.index < log.base.index) {
      const found = `the log of the leaderless replicas starts after entry ${log.base.index}, and their table ends at ${table.position.index}`
      throw new DureError('corrupt', `${found}: the entries between are lost`)
    }
    this.#lastIndex = table.position.index
    for (const { key, value } of table.scan(sumsKey(''), prefixEnd(sumsKey('')))) {
      this.#sums.set(text(key.subarray(1)), new SlotChecksums(value))
    }
    for (const entry of log.entries) if (entry.index > table.position.index) this.#apply(entry)
    if (log.entries.length > 0) this.#flushLater()
  }

  get(key: Uint8Array): ReplicaValue | undefined {
    const row = this.#table.get(userRowKey(key))
    return row && copyOf({ value: rowContent(row), version: rowVersion(row) })
  }

  /**
   * The key's latest value, including writes that are not durable yet. Each CRDT change must build on the previous one.
   */
  latest(key: Uint8Array): ReplicaValue | undefined {
    return mergeReplicaValues(this.get(key), this.#inFlight.get(nameOf(key))?.copy)
  }

  /** Yields this node's rows in a range, in key order, including tombstones. */
  *scan(from: Uint8Array, to: Uint8Array | undefined, isReverse = false): Iterable<StoredRow> {
    const end = to === undefined ? userSpaceEnd : userRowKey(to)
    for (const row of this.#table.scan(userRowKey(from), end, isReverse)) yield storedRow(row)
  }

  /** The checksums of this node's data in a keyspace. */
  sumsOf(keyspace: string): SlotChecksums {
    const sums = this.#sums.get(keyspace) ?? new SlotChecksums()
    this.#sums.set(keyspace, sums)
    return sums
  }

  /** Whether this node has no row of a keyspace, not even a tombstone, and no write is in flight to the disk. */
  isEmpty(keyspace: string): boolean {
    if (this.#table.position.index < this.#lastIndex) return false
    const from = utf8(`${keyspace}\0`)
    for (const _ of this.scan(from, prefixEnd(from))) return false
    return true
  }

  /** Lists up to `limit` tombstones with a timestamp below `stamp`, oldest first, starting after the row `after`. */
  deletedBefore(stamp: number, after: StoredRow | undefined, limit: number): StoredRow[] {
    const from =
      after === undefined ? Uint8Array.of(space.deleted) : afterKey(deletedKey(after.version, after.key))
    const found: StoredRow[] = []
    for (const { key } of this.#table.scan(from, deletedKey(stamp, nothing))) {
      const name = key.subarray(TIME_HEAD_BYTES)
      const copy = this.get(name)
      if (copy !== undefined) found.push(replicaRow(name, copy))
      if (found.length === limit) break
    }
    return found
  }

  /** Yields the keys of the values that expire before `untilMs`, earliest first, starting after `after`. */
  *expiring(untilMs: number, after?: ExpiringKey): Iterable<ExpiringKey> {
    const from = afterKey(expiryKey(after?.expiresAtMs ?? 0, after?.key ?? nothing))
    for (const { key } of this.#table.scan(from, expiryKey(untilMs, nothing)))
      yield { key: key.subarray(TIME_HEAD_BYTES), expiresAtMs: numberAt(key, 1) }
  }

  /** Yields this node's rows of a keyspace whose keys hash to one slot of the hash ring. */
  *inSlot(keyspace: string, slot: number): Iterable<StoredRow> {
    const from = slotKey(slot, utf8(`${keyspace}\0`))
    for (const { key } of this.#table.scan(from, prefixEnd(from))) {
      const row = this.#table.get(userRowKey(key.subarray(SLOT_BYTES)))
      if (row !== undefined) yield storedRow({ key: userRowKey(key.subarray(SLOT_BYTES)), value: row })
    }
  }

  /** Merges rows into the local replicas, and calls `done` once that is durable. */
  write(sent: readonly StoredRow[], done: () => void): void {
    const removals = this.#dependencies.keyspaces?.removals
    // Ignore rows of keyspaces that are being removed, so that a write or repair already in flight cannot bring them
    // back.
    const rows = !removals?.size ? sent : sent.filter(({ key }) => !removals.has(locationOf(key).keyspace))
    let expires = false
    for (const row of rows) {
      const copy = copyOf(row)
      expires ||= copy?.expiresAtMs !== undefined
      if (copy?.type === undefined) continue
      const before = this.#inFlight.get(nameOf(row.key))
      this.#inFlight.set(nameOf(row.key), {
        copy: mergeReplicaValues(before?.copy, copy)!,
        writes: (before?.writes ?? 0) + 1,
      })
    }
    this.#append(MERGE, rows, () => {
      for (const row of rows) this.#persisted(row.key)
      if (expires) this.#dependencies.onExpiring?.()
      done()
    })
  }

  #persisted(key: Uint8Array): void {
    const inFlight = this.#inFlight.get(nameOf(key))
    if (inFlight === undefined) return
    if (inFlight.writes === 1) this.#inFlight.delete(nameOf(key))
    else inFlight.writes--
  }

  /** Deletes the given rows from this node, except those that a newer write has replaced meanwhile. */
  drop(rows: readonly StoredRow[], done: () => void): void {
    this.#append(DROP, rows.map(headRow), done)
  }

  /** Drops one batch of a keyspace's rows from this node, including tombstones. Reports whether there were any. */
  dropSome(keyspace: string, done: (hadRows: boolean) => void): void {
    // Append an empty log entry as a barrier, so that the scan below sees all writes that are already in flight.
    this.drop([], () => {
      const from = utf8(`${keyspace}\0`)
      const rows: StoredRow[] = []
      for (const row of this.scan(from, prefixEnd(from))) if (rows.push(row) === DROPPED_ROWS_MAX) break
      if (rows.length === 0) return this.flush(() => done(false))
      this.drop(rows, () => done(true))
    })
  }

  #append(kind: number, rows: readonly StoredRow[], done: () => void): void {
    if (this.#isClosed) return
    this.#writer.byte(kind)
    writeRows(this.#writer, rows)
    this.#lastIndex = logIndex(this.#lastIndex + 1)
    const entry: Entry = {
      index: this.#lastIndex,
      term: ONLY_TERM,
      kind: 'command',
      data: this.#writer.take(),
    }
    this.#dependencies.log.append({ group: QUORUM_REPLICAS_GROUP, entries: [entry] }, () => {
      if (this.#isClosed) return
      this.#apply(entry)
      this.#flushWhenDue()
      done()
    })
  }

  flush(done: () => void): void {
    if (this.#table.durablePosition.index === this.#table.position.index) return done()
    this.#isFlushing = true
    const flushed = (durable: TablePosition): void => {
      this.#isFlushing = false
      if (!this.#isClosed) {
        const compacted = { index: durable.index, term: ONLY_TERM }
        this.#dependencies.log.append({ group: QUORUM_REPLICAS_GROUP, compacted }, () => {})
      }
      done()
    }
    // Write the anti-entropy checksums as part of the flush, so that they match exactly the rows that it makes durable.
    this.#table.flush(flushed, () => {
      const changes = [...this.#sums].map(([keyspace, sums]) => sumsRow(keyspace, sums))
      this.#table.commit(changes, this.#table.position)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #apply(entry: Entry): void {
    const reader = new ByteReader(entry.data, 'entry of copies')
    const kind = reader.byte()
    if (kind !== MERGE && kind !== DROP) reader.fail(`expected a kind of entry, found ${kind}`, 1)
    const { membership } = this.#table.position
    const position = { index: entry.index, term: ONLY_TERM, membership }
    for (const row of readRows(reader)) {
      const held = this.get(row.key)
      if (kind === MERGE) this.#replace(row.key, held, mergeReplicaValues(held, copyOf(row)), position)
      else if (isSameWrite(held, headOf(row))) this.#replace(row.key, held, undefined, position)
    }
    this.#table.commit([], position)
    if (entry.index > this.#lastIndex) this.#lastIndex = entry.index
  }

  #replace(
    key: Uint8Array,
    held: ReplicaValue | undefined,
    copy: ReplicaValue | undefined,
    position: TablePosition,
  ): void {
    if (copy === held) return
    this.#table.commit(
      replicaChanges(key, held, copy, (keyspace) => this.sumsOf(keyspace)),
      position,
    )
  }

  #flushWhenDue(): void {
    if (this.#isFlushing) return
    if (this.#table.unflushedBytes >= this.#dependencies.storage.flushBytesMax) return this.flush(() => {})
    this.#flushLater()
  }

  #flushLater(): void {
    const { runtime, storage } = this.#dependencies
    this.#timer ??= runtime.timer(storage.flushIntervalMs, () => {
      this.#timer = undefined
      if (!this.#isFlushing && !this.#isClosed) this.flush(() => {})
    })
  }
}

/**
 * Returns the table changes that replace a key's stored value (`held`) with a new value (`copy`). Also updates the
 * keyspace's anti-entropy checksums.
 */
export function replicaChanges(
  key: Uint8Array,
  held: ReplicaValue | undefined,
  copy: ReplicaValue | undefined,
  sumsOf: (keyspace: string) => SlotChecksums,
): RowChange[] {
  const { keyspace, slot } = locationOf(key)
  const sums = sumsOf(keyspace)
  sums.changed(slot, checksumOf(key, held), checksumOf(key, copy))
  const changes: RowChange[] = []
  if (held !== undefined && held.value === undefined) {
    changes.push({ key: deletedKey(held.stamp, key), value: undefined })
  }
  if (held?.expiresAtMs !== undefined)
    changes.push({ key: expiryKey(held.expiresAtMs, key), value: undefined })
  const rowKey = userRowKey(key)
  const keys = (copy === undefined ? 0 : 1) - (held === undefined ? 0 : 1)
  sums.counted(slot, keys, sizeOf(key, copy) - sizeOf(key, held))
  if (copy === undefined) {
    for (const each of [rowKey, slotKey(slot, key)]) changes.push({ key: each, value: undefined })
    return changes
  }
  const { value, version } = replicaRow(key, copy)
  changes.push({ key: rowKey, value: userRowValue(version, value, undefined) })
  if (copy.value === undefined) changes.push({ key: deletedKey(copy.stamp, key), value: nothing })
  if (copy.expiresAtMs !== undefined) changes.push({ key: expiryKey(copy.expiresAtMs, key), value: nothing })
  if (held === undefined) changes.push({ key: slotKey(slot, key), value: nothing })
  return changes
}

export const sumsRow = (keyspace: string, sums: SlotChecksums): RowChange => ({
  key: sumsKey(keyspace),
  value: sums.encode().slice(),
})

const nameOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1')

const sizeOf = (key: Uint8Array, copy: ReplicaValue | undefined): number =>
  copy === undefined ? 0 : key.length + (copy.value?.length ?? 0)

/** Key prefixes of the table's auxiliary rows (checksums and indexes), which are stored beside the replicas. */
const space = {
  /** Prefix of the rows that hold each keyspace's anti-entropy checksums. */
  sums: 0x01,
  /** Prefix of the index of keys by hash ring slot. */
  slot: 0x02,
  /** Prefix of the index of tombstones by timestamp. */
  deleted: 0x03,
  /** Prefix of the index of values with a TTL by expiry time. */
  expiry: 0x04,
} as const
const SLOT_BYTES = 3
const TIME_HEAD_BYTES = 9
const nothing = new Uint8Array(0)

const sumsKey = (keyspace: string): Uint8Array => concatBytes([Uint8Array.of(space.sums), utf8(keyspace)])

const slotKey = (slot: number, key: Uint8Array): Uint8Array =>
  concatBytes([Uint8Array.of(space.slot, slot >> 8, slot & 0xff), key])

function deletedKey(stamp: number, key: Uint8Array): Uint8Array {
  const head = Buffer.alloc(TIME_HEAD_BYTES)
  head[0] = space.deleted
  head.writeBigUInt64BE(BigInt(stamp), 1)
  return concatBytes([head, key])
}

const expiryKey = (atMs: number, key: Uint8Array): Uint8Array => systemRowKey(space.expiry, atMs, key)

const afterKey = (key: Uint8Array): Uint8Array => concatBytes([key, Uint8Array.of(0)])

/** A key's keyspace and ring slot. The slot is computed from the part after the keyspace name. */
export function locationOf(key: Uint8Array): { readonly keyspace: string; readonly slot: number } {
  const end = key.indexOf(0)
  return { keyspace: text(key.subarray(0, Math.max(end, 0))), slot: slotOf(text(key.subarray(end + 1))) }
}
