import { concatBytes, text } from '../../../foundation/bytes.ts'
import { logIndex, nodeId, term } from '../../../foundation/ids.ts'
import { DURE_VERSION } from '../../../foundation/version.ts'
import { STORE_FORMAT } from '../../../ports/key-value/store-format.ts'
import type { RecordSnapshot, StoreRecord } from '../../../ports/key-value/store-records.ts'
import type { BackupHeader } from '../../storage/snapshot/backup-format.ts'
import { rowOfGroup } from '../../storage/snapshot/partition-rows.ts'
import type { Row } from '../../storage/table/table.ts'
import { PROTOCOL_VERSION_MAX } from '../../wire/protocol-version.ts'
import { ClosedTime } from '../state-machine/expiry/closed-time.ts'
import {
  INDEXED_KEY_AT,
  numberAt,
  putNumber,
  rowAttachment,
  space,
  storedRow,
  userRowKey,
  userRowValue,
} from '../state-machine/row.ts'
import { versionRow } from '../state-machine/version-row.ts'

// Converts between the rows of a backup and the records that other engines read and write.

const PLUS = 0x2b
const SPACE_BYTES_MAX = 32
/** Only a store of the current format is copied. */
const current = { format: STORE_FORMAT, isMigrating: false }

/** Returns the prefix, such as `+queue`, of the key of an internal row or sequence. Undefined for any other key. */
export function internalSpaceOf(key: Uint8Array): string | undefined {
  if ((key[0] !== space.user && key[0] !== space.sequence) || key[1] !== PLUS) return undefined
  const head = key.subarray(1, SPACE_BYTES_MAX)
  const end = head.indexOf(0)
  return text(end === -1 ? head : head.subarray(0, end))
}

/** Whether a backup row is a lease, a key attached to a lease, or internal bookkeeping for a lease. */
export function belongsToLease(found: Row): boolean {
  const { key, value } = rowOfGroup(found).row
  if (key[0] !== space.user) return key[0] === space.lease || key[0] === space.leaseKey
  const name = internalSpaceOf(key)
  return rowAttachment(value)?.kind === 'lease' || name === '+shared' || name === '+sharing'
}

/**
 * Returns a function that converts the system group's table rows, in key order, to engine-independent records. It
 * returns undefined for a row that only Dure's own state machine needs.
 */
export function recordConverter(logTimeMs: number): (row: Row) => StoreRecord | undefined {
  const closedTime = new ClosedTime()
  /** The closed time that the source would add to a key at its expiry. Other engines need it in the TTL. */
  const extensionsMs = new Map<string, number>()
  return (row) => {
    if (row.key[0] === space.time) closedTime.load(row.value)
    if (row.key[0] === space.expiry) {
      const key = row.key.subarray(INDEXED_KEY_AT)
      const extension = closedTime.extension(key, () => row.value)
      if (extension?.byMs) extensionsMs.set(text(key), extension.byMs)
    }
    if (row.key[0] === space.sequence)
      return { kind: 'sequence', key: row.key.subarray(1), last: numberAt(row.value, 0) }
    if (row.key[0] !== space.user || belongsToLease(row)) return undefined
    const stored = storedRow(row)
    const attachment = rowAttachment(row.value)
    if (attachment?.kind !== 'expiry') return { kind: 'row', ...stored, ttlMs: undefined }
    const expiresAtMs = attachment.expiresAtMs + (extensionsMs.get(text(stored.key)) ?? 0)
    return { kind: 'row', ...stored, ttlMs: Math.max(1, expiresAtMs - logTimeMs) }
  }
}

/**
 * Builds the backup header for a snapshot of another engine's store, such as PostgreSQL. The header's clock
 * (`logTimeMs`) is 0, so each row's remaining TTL can be stored unchanged as its expiry time.
 */
export function headerOfRecords({ counter }: RecordSnapshot, createdAtMs: number): BackupHeader {
  return {
    clusterId: '',
    nodeId: nodeId(1),
    index: logIndex(counter),
    term: term(1),
    membership: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    logTimeMs: 0,
    version: DURE_VERSION,
    createdAtMs,
    store: current,
  }
}

/**
 * Converts a snapshot of another engine's store to backup rows, in key order. The rows of the expiry index are omitted,
 * because they sort differently; `seedTables` builds them.
 */
export async function* rowsOfRecords(snapshot: RecordSnapshot): AsyncGenerator<Row[]> {
  // Record the newest protocol version for the restored cluster, because the rows may use any feature of this release.
  yield [versionRow({ protocol: PROTOCOL_VERSION_MAX, store: current })]
  for await (const records of snapshot.records()) yield records.map(rowOf)
}

function rowOf(record: StoreRecord): Row {
  if (record.kind === 'sequence') {
    const value = new Uint8Array(8)
    putNumber(value, 0, record.last)
    return { key: concatBytes([Uint8Array.of(space.sequence), record.key]), value }
  }
  const { key, value, version, ttlMs } = record
  const attachment = ttlMs === undefined ? undefined : ({ kind: 'expiry', expiresAtMs: ttlMs } as const)
  return { key: userRowKey(key), value: userRowValue(version, value, attachment) }
}
