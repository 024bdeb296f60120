import { equalBytes, prefixEnd, text, utf8 } from '../../../../foundation/bytes.ts'
import { keyspaceOfSettings, settingsKey } from '../../../../ports/cluster/keyspace-settings.ts'
import { keyspaceOfPartitionMap, partitionsKey } from '../../../../ports/cluster/split-settings.ts'
import {
  INDEX_KEYSPACE,
  IndexKeys,
  indexedKeyspaceOf,
  isAccountedFor,
  keyspaceTrackedBy,
  markOf,
  trackableNameBytes,
} from '../../../../ports/key-value/change-marks.ts'
import type { Table } from '../../../storage/table/table.ts'
import type { CommandResult, RowOperation } from '../../../wire/command/command.ts'
import { ROW_HEAD_BYTES, userRowKey } from '../row.ts'

const indexRows = utf8(`${INDEX_KEYSPACE}\0`)
/** The first byte of the keys of Dure's own rows. */
const RESERVED = indexRows[0]

/** A change mark (a row that flags a key for reindexing), and the index of the commit's operation that caused it. */
export interface Mark {
  readonly operation: number
  readonly key: Uint8Array
}

/**
 * Tracks which keyspaces of the system group have secondary indexes. If a commit writes to such a keyspace without
 * updating its indexes, a change mark is added to flag the row for reindexing (`ports/key-value/change-marks.ts`).
 *
 * An in-memory list of candidate keyspaces avoids a table read for writes to all other keyspaces. Each candidate is
 * still checked against the table, because its index definitions can expire without the list being updated. Trusting
 * the list would make restarted nodes diverge from the others.
 */
export class TrackedKeyspaces {
  readonly #table: Table
  /** The keyspaces that may have secondary indexes, by the hash of their name. */
  readonly #candidates = new Map<number, IndexKeys[]>()
  /**
   * Whether the cluster's protocol version supports change tracking. If not, writes are neither flagged for reindexing
   * nor refused.
   */
  isInUse = false

  constructor(table: Table) {
    this.#table = table
  }

  /** Finds the keyspaces that have secondary index rows, by reading one such row of each from the table. */
  load(): void {
    this.#candidates.clear()
    const end = userRowKey(prefixEnd(indexRows)!)
    for (let from = indexRows; ;) {
      const [row] = this.#table.scan(userRowKey(from), end)
      if (row === undefined) return
      const key = row.key.subarray(1)
      const name = indexedKeyspaceOf(key)
      if (name === undefined) {
        from = Uint8Array.of(...key, 0)
        continue
      }
      const keys = new IndexKeys(name)
      if (this.#exists(keys.definitions)) this.changed(keys.definitions, true)
      from = prefixEnd(keys.prefix)!
    }
  }

  /** Updates the list of keyspaces that may have secondary indexes. Called when a user row is written or deleted. */
  changed(key: Uint8Array, isPut: boolean): void {
    const name = key[0] === RESERVED ? keyspaceTrackedBy(key) : undefined
    if (name === undefined) return
    const hash = hashOf(name, name.length)
    const kept = (this.#candidates.get(hash) ?? []).filter((keys) => !equalBytes(keys.definitions, key))
    if (isPut) kept.push(new IndexKeys(name))
    if (kept.length > 0) this.#candidates.set(hash, kept)
    else this.#candidates.delete(hash)
  }

  /**
   * Returns the change marks (rows that flag a key for reindexing) for the commit's writes that bypass a secondary
   * index, or undefined if there are none. `existed` says for each operation whether its key existed.
   */
  marksFor(operations: readonly RowOperation[], existed: readonly boolean[]): Mark[] | undefined {
    if (this.#candidates.size === 0 || !this.isInUse) return undefined
    let marks: Mark[] | undefined
    for (let operation = 0; operation < operations.length; operation++) {
      const { kind, key } = operations[operation]!
      const keys = kind === 'put' || existed[operation] ? this.#candidateOf(key) : undefined
      if (keys === undefined || isAccountedFor(keys, key, operations)) continue
      if (!this.#exists(keys.definitions)) continue
      const mark = markOf(key)
      // Skip a duplicate change mark. Keys too long to get their own mark all share one, which flags every row of the
      // keyspace for reindexing.
      if (marks?.some((other) => equalBytes(other.key, mark))) continue
      ;(marks ??= []).push({ operation, key: mark })
    }
    return marks
  }

  /**
   * Refuses a commit that would leave a partitioned, leaderless or primary-replica keyspace with secondary indexes.
   * Only the system group can flag rows for reindexing, and those keyspaces are stored outside it.
   */
  refusalOf(operations: readonly RowOperation[]): CommandResult | undefined {
    if (!this.isInUse) return undefined
    for (const { kind, key } of operations) {
      if (kind !== 'put' || key[0] !== RESERVED) continue
      const tracked = keyspaceTrackedBy(key)
      if (tracked !== undefined && this.#isStoredElsewhere(text(tracked))) {
        return {
          kind: 'elsewhere',
          message: `the keyspace ${text(tracked)} is split, leaderless or has a primary, so it cannot have indexes: use a plain keyspace`,
        }
      }
      if (this.#candidates.size === 0) continue
      const name = keyspaceOfSettings(key) ?? keyspaceOfPartitionMap(key)
      if (name !== undefined && this.#exists(new IndexKeys(name).definitions)) {
        return {
          kind: 'invalid',
          message: `the keyspace ${name} has indexes, so it cannot be split, become leaderless or get a primary: drop its indexes, or choose another name`,
        }
      }
    }
    return undefined
  }

  /** Whether a key that starts with `prefix` could belong to a keyspace with secondary indexes, or be an index row. */
  overlaps(prefix: Uint8Array): boolean {
    if (!this.isInUse) return false
    if (overlap(prefix, indexRows)) return true
    if (prefix[0] === RESERVED) return false
    return [...this.#candidates.values()]
      .flat()
      .some((keys) => overlap(keys.keyspacePrefix, prefix) && this.#exists(keys.definitions))
  }

  #candidateOf(key: Uint8Array): IndexKeys | undefined {
    const nameBytes = trackableNameBytes(key)
    if (nameBytes === 0) return undefined
    return this.#candidates.get(hashOf(key, nameBytes))?.find((keys) => overlap(keys.keyspacePrefix, key))
  }

  #isStoredElsewhere(keyspace: string): boolean {
    return this.#exists(settingsKey(keyspace)) || this.#exists(partitionsKey(keyspace))
  }

  #exists(key: Uint8Array): boolean {
    return this.#table.get(userRowKey(key), ROW_HEAD_BYTES) !== undefined
  }
}

/** Whether one prefix begins with the other. */
export function overlap(left: Uint8Array, right: Uint8Array): boolean {
  for (let i = 0; i < left.length && i < right.length; i++) if (left[i] !== right[i]) return false
  return true
}

function hashOf(bytes: Uint8Array, count: number): number {
  let hash = 0
  for (let i = 0; i < count; i++) hash = (Math.imul(hash, 31) + bytes[i]!) & 0x3fff_ffff
  return hash
}
