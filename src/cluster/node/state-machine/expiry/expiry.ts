import { unreachable } from '../../../../foundation/assert.ts'
import { equalBytes } from '../../../../foundation/bytes.ts'
import type { LeaseId } from '../../../../foundation/ids.ts'
import { mark } from '../../../../foundation/marks.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { intentKey, keyOfIntent } from '../../../../protocols/partitions/intent.ts'
import type { RowChange, Table } from '../../../storage/table/table.ts'
import type { CommandResult, RowOperation } from '../../../wire/command/command.ts'
import type { LockedKeys } from '../commit/locked-keys.ts'
import {
  type Attachment,
  numberAt,
  ROW_HEAD_BYTES,
  rowAttachment,
  rowContent,
  rowVersion,
  space,
  systemRowKey,
  userRowKey,
  userRowValue,
} from '../row.ts'
import { ClosedTime } from './closed-time.ts'
import { ExpiryIndex } from './expiry-index.ts'
import type { Lease } from './lease-heap.ts'
import { Leases } from './leases.ts'
import { SharedLeases } from './shared-leases.ts'

const empty = new Uint8Array(0)

/**
 * The log index of the entry being applied, and the lists that collect its row changes and the keys that it removes.
 */
interface Removal {
  readonly index: number
  readonly changes: RowChange[]
  readonly removed: Uint8Array[]
}

/**
 * Expires leases with their keys, and keys with a TTL. Each such key has an index row by lease or by expiry time, which
 * drives its removal. A key locked by a cross-partition transaction stays until that transaction releases it.
 */
export class Expiry {
  readonly leases: Leases
  readonly closedTime: ClosedTime = new ClosedTime()
  /**
   * The leases that the system group granted and that keys of this partition use. Set only in partitions, once the
   * cluster's protocol version supports this.
   */
  shared: SharedLeases | undefined
  readonly #held: LockedKeys | undefined
  readonly #table: Table
  readonly #perEntryMax: number
  readonly #index: ExpiryIndex

  /**
   * `perEntryMax`: the maximum number of expired leases and keys that one entry removes. Later entries remove
   * the rest.
   */
  constructor(table: Table, perEntryMax: number, leasesMax: number, held?: LockedKeys) {
    this.#held = held
    this.leases = new Leases(leasesMax)
    this.#table = table
    this.#perEntryMax = perEntryMax
    this.#index = new ExpiryIndex(table)
  }

  load(): void {
    this.leases.load(this.#table)
    this.#index.load()
  }

  /** Lets this partition accept puts with leases that the system group granted. */
  share(): void {
    if (this.#held === undefined) return
    this.shared = new SharedLeases()
    this.shared.load(this.#table)
  }

  /** The earliest log time (the replicated clock) at which a lease or key expires; undefined if nothing can expire. */
  get nextDueMs(): number | undefined {
    const nextMs = Math.min(this.leases.nextExpiryMs, this.#index.nextExpiryMs)
    // Add 1 ms, because a lease or key is still live at its expiry time and expires only after it.
    return nextMs === Number.POSITIVE_INFINITY ? undefined : nextMs + 1
  }

  isDue(logTimeMs: number): boolean {
    return logTimeMs > this.leases.earliestMs || this.#index.isDue(logTimeMs)
  }

  attach(key: Uint8Array, attachment: Attachment, changes: RowChange[], stamp?: Uint8Array): void {
    const row = indexRowKey(key, attachment)
    changes.push({
      key: row,
      value: attachment.kind === 'lease' ? empty : (stamp ?? this.closedTime.stamp()),
    })
    if (attachment.kind === 'lease') (this.shared ?? this.leases).countKeys(attachment.lease, 1)
    else this.#index.added(row, attachment.expiresAtMs)
  }

  /**
   * Removes `key` from the index of its lease or expiry time. Call it before the key's row is overwritten or deleted.
   */
  detach(key: Uint8Array, attachment: Attachment, changes: RowChange[]): void {
    changes.push({ key: indexRowKey(key, attachment), value: undefined })
    if (attachment.kind === 'lease') (this.shared ?? this.leases).countKeys(attachment.lease, -1)
    else this.#index.removed(attachment.expiresAtMs)
  }

  /**
   * Removes expired leases in expiry order, then expired keys, up to the limit per log entry. Adds the removed keys to
   * `removed`.
   */
  expire(logTimeMs: number, changes: RowChange[], removed: Uint8Array[]): void {
    let left = this.#perEntryMax
    for (
      let lease = this.leases.firstExpired(logTimeMs);
      lease;
      lease = this.leases.firstExpired(logTimeMs)
    ) {
      const found = this.#removeKeys(lease, left, changes, removed)
      left -= found
      if (left === 0) return mark('state-machine/expiry-left-over')
      mark('state-machine/lease-expired')
      this.leases.remove(lease)
      left--
      if (left === 0) return
    }
    if (!this.#index.isDue(logTimeMs)) return
    for (const row of this.#index.takeExpired(logTimeMs, left)) {
      mark('state-machine/key-expired')
      changes.push({ key: row, value: undefined })
      const key = row.subarray(9)
      if (!this.#held?.has(key) && !this.#extend(row, logTimeMs, changes))
        this.#removeKey(key, changes, removed)
    }
  }

  /** Adds the time that the directory was closed to an expired record. Returns whether the record is live again. */
  #extend(indexRow: Uint8Array, logTimeMs: number, changes: RowChange[]): boolean {
    const key = indexRow.subarray(9)
    const extension = this.closedTime.extension(key, () => this.#table.get(indexRow))
    if (extension === undefined) return false
    const attachment = { kind: 'expiry', expiresAtMs: numberAt(indexRow, 1) + extension.byMs } as const
    if (attachment.expiresAtMs < logTimeMs) return false
    const row = this.#table.get(userRowKey(key))!
    changes.push({ key: userRowKey(key), value: userRowValue(rowVersion(row), rowContent(row), attachment) })
    this.attach(key, attachment, changes, extension.stamp)
    return true
  }

  /** Removes a lease and all its keys, however many. The result's `existed` says whether the lease was still live. */
  end(id: LeaseId, logTimeMs: number, removal: Removal): CommandResult {
    if (this.shared !== undefined) return this.#endShared(this.shared, id, removal)
    const lease = this.leases.find(id)
    if (lease === undefined) return { kind: 'lease-ended', existed: false }
    const existed = this.leases.live(id, logTimeMs) !== undefined
    this.#removeKeys(lease, Number.POSITIVE_INFINITY, removal.changes, removal.removed)
    this.leases.remove(lease)
    return { kind: 'lease-ended', existed }
  }

  /**
   * Marks a lease as ended in this partition, and removes the partition's keys that are attached to it. If a
   * cross-partition transaction has locked one of them, that key is kept and the result is `key-held`.
   */
  #endShared(shared: SharedLeases, lease: LeaseId, { index, changes, removed }: Removal): CommandResult {
    shared.end(lease, index, changes)
    const rows = [...this.keysOf(lease)]
    let held: Uint8Array | undefined
    for (const row of rows) {
      const key = keyOfIntent(row) ?? row
      if (this.#held?.has(key)) held = key
      else {
        this.detach(row, { kind: 'lease', lease }, changes)
        this.#removeKey(row, changes, removed)
      }
    }
    return held ? { kind: 'key-held', key: held } : { kind: 'lease-ended', existed: rows.length > 0 }
  }

  /** Whether a key still exists although its TTL has passed, or its lease from the system group has ended. */
  isOverdue(key: Uint8Array, logTimeMs: number): boolean {
    const found = this.#attachmentAt(key)
    if (found?.kind === 'lease') return this.shared?.hasEnded(found.lease) === true
    return found !== undefined && logTimeMs > found.expiresAtMs
  }

  /**
   * A key cannot expire while a cross-partition transaction has it locked. When a commit releases such a lock, this
   * removes the key if it is overdue, unless the same commit writes it.
   */
  removeFreed(operations: readonly RowOperation[], logTimeMs: number, { changes, removed }: Removal): void {
    if (this.shared === undefined) return
    for (const { kind, key: row } of operations) {
      const key = kind === 'delete' ? keyOfIntent(row) : undefined
      if (key === undefined || !this.isOverdue(key, logTimeMs)) continue
      if ([...operations.map((one) => one.key), ...removed].some((other) => equalBytes(other, key))) continue
      this.detach(key, this.#attachmentAt(key)!, changes)
      this.#removeKey(key, changes, removed)
    }
  }

  /**
   * Returns the lease of the pending transactional write (intent) on this key, if any. When the transaction commits,
   * the new value is attached to that lease.
   */
  intended(key: Uint8Array): Attachment | undefined {
    return this.shared && this.#held?.has(key) ? this.#attachmentAt(intentKey(key)) : undefined
  }

  /** Returns a refusal if a put names a lease that has ended or has reached its key limit. */
  refusalOf(operations: readonly RowOperation[], logTimeMs: number): CommandResult | undefined {
    let added: Map<number, number> | undefined
    for (const operation of operations) {
      if (operation.kind === 'delete' || operation.lease === undefined) continue
      const { key, lease } = operation
      if (this.shared?.hasEnded(lease) ?? this.leases.live(lease, logTimeMs) === undefined) {
        mark('state-machine/lease-gone')
        return { kind: 'lease-gone', lease }
      }
      const before = this.#attachmentAt(keyOfIntent(key) ?? key)
      if (before?.kind === 'lease' && before.lease === lease) continue
      added ??= new Map()
      const keyCount = (added.get(lease) ?? this.#keyCount(lease)) + 1
      if (keyCount > limits.leaseKeysMax) return { kind: 'lease-full', lease }
      added.set(lease, keyCount)
    }
    return undefined
  }

  #attachmentAt(key: Uint8Array): Attachment | undefined {
    const row = this.#table.get(userRowKey(key), ROW_HEAD_BYTES)
    return row && rowAttachment(row)
  }

  #keyCount(lease: LeaseId): number {
    return this.shared?.keyCount(lease) ?? this.leases.find(lease)?.keyCount ?? 0
  }

  /** The keys attached to a lease. */
  *keysOf(lease: LeaseId): Iterable<Uint8Array> {
    if (this.#keyCount(lease) === 0) return
    const [from, to] = [systemRowKey(space.leaseKey, lease), systemRowKey(space.leaseKey, lease + 1)]
    for (const row of this.#table.scan(from, to)) yield new Uint8Array(row.key.subarray(9))
  }

  /** Removes up to `max` keys of a lease, and returns how many it removed. */
  #removeKeys(lease: Lease, max: number, changes: RowChange[], removed: Uint8Array[]): number {
    if (lease.keyCount === 0) return 0
    const rows: Uint8Array[] = []
    const from = systemRowKey(space.leaseKey, lease.id)
    for (const row of this.#table.scan(from, systemRowKey(space.leaseKey, lease.id + 1))) {
      if (rows.length === max) break
      rows.push(new Uint8Array(row.key))
    }
    for (const row of rows) {
      changes.push({ key: row, value: undefined })
      this.#removeKey(row.subarray(9), changes, removed)
    }
    this.leases.countKeys(lease.id, -rows.length)
    return rows.length
  }

  #removeKey(key: Uint8Array, changes: RowChange[], removed: Uint8Array[]): void {
    changes.push({ key: userRowKey(key), value: undefined })
    removed.push(key)
  }
}

/** The lease or absolute expiry time that a put requests. */
export function attachmentOf(
  put: { readonly ttlMs?: number; readonly lease?: LeaseId },
  logTimeMs: number,
): Attachment | undefined {
  if (put.ttlMs !== undefined) return { kind: 'expiry', expiresAtMs: logTimeMs + put.ttlMs }
  if (put.lease !== undefined) return { kind: 'lease', lease: put.lease }
  return undefined
}

function indexRowKey(key: Uint8Array, attachment: Attachment): Uint8Array {
  switch (attachment.kind) {
    case 'lease':
      return systemRowKey(space.leaseKey, attachment.lease, key)
    case 'expiry':
      return systemRowKey(space.expiry, attachment.expiresAtMs, key)
    default:
      return unreachable(attachment)
  }
}
