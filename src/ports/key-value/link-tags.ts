import { utf8 } from '../../foundation/bytes.ts'

// Each key of a keyspace that is linked to another cluster has a tag, by which conflicts are resolved. The tag of
// `KEYSPACE\0KEY` is the row `+tag\0KEYSPACE\0KEY`. A cluster writes it in the commit that changes the key.

export const TAGS = '+tag\0'

export const tagPrefix = (keyspace: string): Uint8Array => utf8(`${TAGS}${keyspace}\0`)

/**
 * Takes the place of a key that is too long to have a tag, so that the link can report it. It is not valid UTF-8, and
 * therefore not a key of any keyspace.
 */
export const LONG_KEY: Uint8Array = Uint8Array.of(0xff)

/** When the value of a key was written, and in which cluster. */
export interface Tag {
  /**
   * The conflict priority of the value (default 0): a higher rank wins regardless of timestamps. Each write in the
   * link's preferred cluster raises the rank, and a write in the other cluster keeps it.
   */
  readonly rank?: number
  readonly stampMs: number
  readonly from: string
  /** Set if the key was deleted, which makes this tag a tombstone. */
  readonly isDeleted?: true
  /**
   * The version of the value that the tag describes. If absent, the value was written in the same commit as the tag.
   */
  readonly of?: number
  /** The wall-clock time at which the value's TTL ends. */
  readonly expiresAtMs?: number | undefined
  /** Only in the tag of `LONG_KEY`: the last key that was too long, in base64. */
  readonly longKey?: string
}

export const isTag = ({ stampMs, from }: Tag): boolean => Number.isFinite(stampMs) && typeof from === 'string'

/** The cluster in which a key is written. */
export interface Writer {
  readonly name: string
  /** Whether the writes of this cluster win over concurrent writes, regardless of their timestamps. */
  readonly isPreferred: boolean
  /** Set for a restored cluster: rows with smaller versions come from the backup. */
  readonly restoredVersion?: number | undefined
}

/** Whether `tag` wins a conflict against `other`. Tags are ordered by rank, then by timestamp, then by cluster name. */
export function isNewer(tag: Tag, other: Tag | undefined): boolean {
  if (other === undefined) return true
  if (tag.rank !== other.rank) return (tag.rank ?? 0) > (other.rank ?? 0)
  return tag.stampMs === other.stampMs ? tag.from > other.from : tag.stampMs > other.stampMs
}

/** The tag of a write at the time `wallMs`. It is newer than `previous`, even if the clocks are skewed. */
export function tagOfWrite(previous: Tag | undefined, writer: Writer, wallMs: number): Tag {
  // Restoring the preferred cluster rolls its ranks back, while the other cluster still has the higher ones. New writes
  // therefore continue from `restoredVersion`, which exceeds every rank used before the restore.
  const previousRank = previous?.rank ?? 0
  const rank = writer.isPreferred ? Math.max(previousRank, writer.restoredVersion ?? 0) + 1 : previousRank
  const stampMs = Math.max(Math.floor(wallMs), Math.floor(previous?.stampMs ?? 0) + 1)
  return { ...(rank > 0 && { rank }), stampMs, from: writer.name }
}

/** An expiry is not a new write. It is ordered just after the expired value, and so before any renewal. */
export function tagOfExpiry({ of: _, ...expired }: Tag): Tag {
  return { ...expired, stampMs: expired.stampMs + 0.5, isDeleted: true }
}
