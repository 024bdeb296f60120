import { createHash } from 'node:crypto'
import { belongsToLease, internalSpaceOf } from '../../cluster/node/backup/portable-rows.ts'
import { QUORUM_REPLICAS_GROUP } from '../../cluster/node/group/startup/recover.ts'
import { copyOf } from '../../cluster/node/replication/quorum/replica-codec.ts'
import {
  rowAttachment,
  rowContent,
  rowVersion,
  space,
  storedRow,
} from '../../cluster/node/state-machine/row.ts'
import { decodeVersionRow, versionRowKey } from '../../cluster/node/state-machine/version-row.ts'
import { rowOfGroup } from '../../cluster/storage/snapshot/partition-rows.ts'
import type { Row } from '../../cluster/storage/table/table.ts'
import { equalBytes, text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { keyspaceOfSettings } from '../../ports/cluster/keyspace-settings.ts'
import { keyspaceOfRemoval } from '../../ports/key-value/keyspace-removal.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { type StoredFormat, UNNUMBERED_FORMAT } from '../../ports/key-value/store-format.ts'
import { Checksum } from './checksum.ts'

/**
 * The internal key spaces that hold cluster metadata instead of application data. They can change without any client
 * write: nodes update them on their own, and a newly created cluster rewrites some of them.
 */
const NODE_SPACES: ReadonlySet<string | undefined> = new Set([
  '+copies',
  '+partitions',
  '+primary',
  '+pause',
  '+sealed',
  '+transaction',
  '+audit',
  '+link',
  '+link-state',
  '+linked',
])

/** The maximum number of keyspaces that get their own checksum. All further keyspaces share one. */
const KEYSPACES_MAX = 1_000

/** Whether a table row is data of the application, which every copy must preserve byte for byte. */
export const isApplicationRow = (row: Row): boolean =>
  (row.key[0] === space.user || row.key[0] === space.sequence) &&
  !belongsToLease(row) &&
  !NODE_SPACES.has(internalSpaceOf(row.key))

/** Statistics and checksums of a snapshot, collected in one pass before anything is written. */
export class Survey {
  /**
   * The checksum of each keyspace's rows that have no TTL. Such rows never expire, so a different checksum proves a
   * write.
   */
  readonly #permanent = new Map<string, Checksum>()
  /** For each Raft group, the version and keyspace of its most recently written row that has a TTL. */
  readonly #newestExpiring = new Map<number, { readonly version: number; readonly keyspace: string }>()
  /** For each internal key space, the number of its rows in the first Raft group. */
  readonly spaces = new Map<string, number>()
  /** The names of the keyspaces that are partitioned (`split`), leaderless or primary-replica (`primary`). */
  readonly distributedKeyspaces: string[] = []
  rows = 0
  idempotencyRecords = 0
  storeFormat: StoredFormat = { format: UNNUMBERED_FORMAT, isMigrating: false }

  static async of(
    chunks: AsyncIterable<readonly Row[]>,
    onProgress: (rows: number) => void,
  ): Promise<Survey> {
    const survey = new Survey()
    for await (const rows of chunks) {
      for (const row of rows) survey.#add(row)
      onProgress(survey.rows)
    }
    return survey
  }

  get fingerprint(): string {
    const hash = createHash('sha256')
    for (const { sha256 } of this.#permanent.values()) hash.update(sha256)
    return hash.digest('hex')
  }

  /**
   * The keyspaces that were written since the `earlier` survey. An expiry does not count as a write. Neither does the
   * deletion of a row with a TTL, which cannot be distinguished from an expiry.
   */
  writtenSince(earlier: Survey): string[] {
    const names = [...this.#permanent.keys(), ...earlier.#permanent.keys()].filter(
      (name) => this.#permanent.get(name)?.sha256 !== earlier.#permanent.get(name)?.sha256,
    )
    for (const [group, { version, keyspace }] of this.#newestExpiring)
      if (version > (earlier.#newestExpiring.get(group)?.version ?? 0)) names.push(keyspace)
    return [...new Set(names)]
  }

  #add(found: Row): void {
    const { group, row } = rowOfGroup(found)
    if (row.key[0] === space.idempotency) this.idempotencyRecords++
    if (group === 0 && equalBytes(row.key, versionRowKey))
      this.storeFormat = decodeVersionRow(row.value).store ?? this.storeFormat
    if (group === 0 && row.key[0] === space.user) this.#inspect(row)
    if (!isApplicationRow(row)) return
    this.rows++
    const keyspace = text(row.key.subarray(1, Math.max(1, row.key.indexOf(0))))
    if (row.key[0] === space.user && expires(group, row)) {
      const version = rowVersion(row.value)
      if (version > (this.#newestExpiring.get(group)?.version ?? 0))
        this.#newestExpiring.set(group, { version, keyspace })
      return
    }
    const name = this.#permanent.has(keyspace) || this.#permanent.size < KEYSPACES_MAX ? keyspace : '…'
    if (!this.#permanent.has(name)) this.#permanent.set(name, new Checksum())
    this.#permanent.get(name)!.add(found.key, row.value)
  }

  #inspect({ key, value }: Row): void {
    const name = internalSpaceOf(key)
    if (name === undefined) return requireWithinLimits(key.subarray(1), rowContent(value))
    this.spaces.set(name, (this.spaces.get(name) ?? 0) + 1)
    const keyspace = keyspaceOfSettings(key.subarray(1))
    if (keyspace !== undefined && keyspaceOfRemoval(key.subarray(1)) === undefined)
      this.distributedKeyspaces.push(keyspace)
  }
}

/** Whether a user row has a TTL, or is the tombstone of a leaderless value that had one. */
function expires(group: number, row: Row): boolean {
  if (group !== QUORUM_REPLICAS_GROUP) return rowAttachment(row.value) !== undefined
  const copy = copyOf(storedRow(row))
  return copy?.expiresAtMs !== undefined || copy?.isExpired === true
}

/** Rejects a row that exceeds Dure's size limits. Other programs can write such rows to etcd. */
function requireWithinLimits(key: Uint8Array, value: Uint8Array): void {
  if (key.length > 0 && key.length <= limits.keyBytesMax && value.length <= limits.valueBytesMax) return
  const found = `the key ${JSON.stringify(text(key.subarray(0, 60)))} has ${key.length} bytes and a value of ${value.length}`
  const allowed = `the limits are ${limits.keyBytesMax} and ${limits.valueBytesMax}`
  throw new DureError(
    'unsupported',
    `${found}, but ${allowed}: delete it, or select Dure's keys with --from-prefix`,
  )
}
