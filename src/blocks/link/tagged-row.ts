import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { hasCode } from '../core/classify-error.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'

export type LinkedStore = Pick<KeyValueStore, 'getMany' | 'range' | 'commit'>

/** A key that disappears at most this long before its expiry time counts as expired, because clocks differ. */
const CLOCK_SKEW_MS = 1_000

/** One of the two clusters that replicate a keyspace to each other. */
export interface LinkSide {
  readonly name: string
  readonly store: LinkedStore
  readonly keyspace: string
  /** Whether the writes of this cluster win over concurrent writes, regardless of their timestamps. */
  readonly isPreferred: boolean
  /** Set for a restored cluster: rows with smaller versions come from the backup. */
  readonly restoredVersion?: number | undefined
}

/** The conflict-resolution metadata of a key: when its value was written, and in which cluster. */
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
}

/**
 * The key prefix of the tag rows, which hold each key's conflict-resolution metadata. `+tag` is not a valid keyspace
 * name, so it cannot collide with one.
 */
export const tagPrefix = (keyspace: string): Uint8Array => utf8(`+tag\0${keyspace}\0`)

/** The value of a key in one cluster, and its tag (the metadata for conflict resolution). */
export interface TaggedRow {
  readonly value: Stored
  readonly tag: Tag | undefined
  /** The version of the row that holds the tag. */
  readonly tagVersion: Stored['version']
}

/**
 * Returns whether `tag` wins a conflict against `other`. Tags are ordered by rank, then by timestamp, then by cluster
 * name.
 */
export function isNewer(tag: Tag, other: Tag | undefined): boolean {
  if (other === undefined) return true
  if (tag.rank !== other.rank) return (tag.rank ?? 0) > (other.rank ?? 0)
  return tag.stampMs === other.stampMs ? tag.from > other.from : tag.stampMs > other.stampMs
}

/**
 * Reads and writes keys together with their tags (conflict-resolution metadata). Every write is one commit that
 * compares both rows.
 */
export class TaggedRows {
  readonly #side: LinkSide
  readonly #nowMs: () => number
  /** Set once the cluster has shown that it can report TTLs, so that none of its members has an earlier release. */
  #reportsTtls = false

  constructor(side: LinkSide, nowMs: () => number) {
    this.#side = side
    this.#nowMs = nowMs
  }

  /**
   * Reads a key's value and its tag (conflict-resolution metadata). If the tag is missing or outdated, a new one is
   * written first. `key` excludes the keyspace prefix. Set `isReported` if the key came from the change feed.
   */
  async read(key: Uint8Array, { isReported = false } = {}): Promise<TaggedRow> {
    for (;;) {
      const row = await this.#read(key)
      if (isTagged(row) || (!row.value.exists && row.tag === undefined)) return row
      await this.#tag(key, row, isReported)
    }
  }

  /**
   * Overwrites a key with the value and tag from another cluster. Returns false if the key has changed since `row` was
   * read.
   */
  async replace(key: Uint8Array, row: TaggedRow, by: TaggedRow): Promise<boolean> {
    const { of: _, ...tag } = by.tag!
    // An earlier release would replicate the expiry as a new deletion, which overrides a renewal, so it gets no TTL.
    if (tag.expiresAtMs !== undefined && !this.#reportsTtls) await this.#expiryOf(key)
    const leftMs = tag.expiresAtMs && Math.max(Math.ceil(tag.expiresAtMs - this.#nowMs()), limits.ttlMsMin)
    const expiry = this.#reportsTtls && leftMs !== undefined && { ttlMs: Math.min(leftMs, limits.ttlMsMax) }
    const operation: Operation = by.value.exists
      ? { kind: 'put', key: this.#keyOf(key), value: by.value.value, ...expiry }
      : { kind: 'delete', key: this.#keyOf(key) }
    return this.#commit(key, row, tag, [operation])
  }

  async #read(key: Uint8Array): Promise<TaggedRow> {
    const { store } = this.#side
    const keys = [this.#keyOf(key), this.#tagKeyOf(key)]
    if (store.getMany === undefined)
      throw new DureError('unsupported', 'a link requires a store that supports getMany')
    const [value, tag] = (await store.getMany(keys)) as [Stored, Stored]
    return {
      value,
      tag: tag.exists ? parseRow(keys[1]!, tag.value, isTag) : undefined,
      tagVersion: tag.version,
    }
  }

  async #tag(key: Uint8Array, row: TaggedRow, isReported: boolean): Promise<void> {
    if (!row.value.exists && row.tag?.expiresAtMs && row.tag.expiresAtMs <= this.#nowMs() + CLOCK_SKEW_MS) {
      // An expiry is not a new write. It is ordered just after the expired value, and so before any renewal.
      const { of: _, ...expired } = row.tag
      await this.#commit(key, row, { ...expired, stampMs: expired.stampMs + 0.5, isDeleted: true }, [])
      return
    }
    const { isPreferred, restoredVersion = 0 } = this.#side
    // A write that was restored from a backup has an unknown age, so it gets the oldest possible timestamp and cannot
    // overwrite newer data. A restored value is recognized by its version. A deleted key has no version: its deletion
    // counts as restored if its tag is from the backup and the change feed did not report the deletion.
    const isRestored = row.value.exists
      ? row.value.version < restoredVersion
      : !isReported && row.tagVersion < restoredVersion
    // The timestamp always exceeds that of the previous tag, even if the clocks are skewed.
    const stampMs = Math.max(
      isRestored ? 0 : Math.floor(this.#nowMs()),
      Math.floor(row.tag?.stampMs ?? 0) + 1,
    )
    // Each write in the preferred cluster raises the key's rank, and the higher rank wins a conflict. Restoring that
    // cluster from a backup rolls its ranks back, while the other cluster still has the higher ones. New writes
    // therefore continue from `restoredVersion`, which exceeds every rank used before the restore.
    const previousRank = row.tag?.rank ?? 0
    const rank = isPreferred ? Math.max(previousRank, isRestored ? 0 : restoredVersion) + 1 : previousRank
    const tag: Tag = {
      ...(rank > 0 && { rank }),
      stampMs,
      from: this.#side.name,
      ...(row.value.exists
        ? { of: row.value.version, expiresAtMs: await this.#expiryOf(key) }
        : { isDeleted: true }),
    }
    await this.#commit(key, row, tag, [])
  }

  async #expiryOf(key: Uint8Array): Promise<number | undefined> {
    const from = this.#keyOf(key)
    const options = { limit: 1, valueBytesMax: 0, withExpiry: true }
    let expiresAtMs: number | undefined
    try {
      for await (const { ttlMs } of this.#side.store.range({ from, to: Uint8Array.of(...from, 0) }, options))
        expiresAtMs = ttlMs && Math.ceil(this.#nowMs()) + ttlMs
      this.#reportsTtls = true
    } catch (error) {
      // A cluster with members of an earlier release cannot report TTLs. Its expiries are replicated as deletions.
      if (!hasCode(error, 'unsupported')) throw error
    }
    return expiresAtMs
  }

  async #commit(
    key: Uint8Array,
    row: TaggedRow,
    tag: Tag,
    operations: readonly Operation[],
  ): Promise<boolean> {
    const [valueKey, tagKey] = [this.#keyOf(key), this.#tagKeyOf(key)]
    const { committed } = await this.#side.store.commit({
      comparisons: [
        { key: valueKey, version: row.value.version },
        { key: tagKey, version: row.tagVersion },
      ],
      operations: [{ kind: 'put', key: tagKey, value: utf8(JSON.stringify(tag)) }, ...operations],
    })
    return committed
  }

  #keyOf(key: Uint8Array): Uint8Array {
    return concatBytes([keyspacePrefix(this.#side.keyspace), key])
  }

  #tagKeyOf(key: Uint8Array): Uint8Array {
    return concatBytes([tagPrefix(this.#side.keyspace), key])
  }
}

const isTag = ({ stampMs, from }: Tag): boolean => Number.isFinite(stampMs) && typeof from === 'string'

/** Whether the tag describes the current value of the key rather than an earlier one. */
function isTagged({ value, tag, tagVersion }: TaggedRow): boolean {
  if (tag === undefined) return false
  if (!value.exists) return tag.isDeleted === true
  return tag.isDeleted !== true && (tag.of ?? tagVersion) === value.version
}
