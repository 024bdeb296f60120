import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import {
  isTag,
  type Tag,
  tagOfExpiry,
  tagOfWrite,
  tagPrefix,
  type Writer,
} from '../../ports/key-value/link-tags.ts'
import { hasCode } from '../core/classify-error.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'

export type LinkedStore = Pick<KeyValueStore, 'getMany' | 'range' | 'commit' | 'stampsLinkedWrites'>

/** A key that disappears at most this long before its expiry time counts as expired, because clocks differ. */
const CLOCK_SKEW_MS = 1_000

/** How long to assume that a cluster still has members of an earlier release, before asking again. */
export const UPGRADE_POLL_MS = 1_000

/** One of the two clusters that replicate a keyspace to each other. */
export interface LinkSide extends Writer {
  readonly store: LinkedStore
  readonly keyspace: string
  /** See `Link.isStampedFromStart`. */
  readonly isStampedFromStart?: boolean | undefined
}

/** Whether the cluster stamps each write in its commit, which it does once all its members run 0.5.0 or later. */
export const stampsWrites = async ({ isStampedFromStart, store }: LinkSide): Promise<boolean> =>
  isStampedFromStart === true || (await store.stampsLinkedWrites?.()) === true

/** The value of a key in one cluster, and its tag (the metadata for conflict resolution). */
export interface TaggedRow {
  readonly value: Stored
  readonly tag: Tag | undefined
  /** The version of the row that holds the tag. */
  readonly tagVersion: Stored['version']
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
  #notUpgradedAtMs = Number.NEGATIVE_INFINITY

  constructor(side: LinkSide, nowMs: () => number) {
    this.#side = side
    this.#nowMs = nowMs
  }

  /**
   * Reads a key's value and its tag (conflict-resolution metadata). If the cluster did not stamp the last write, a tag is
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
    const { value, tag: previous } = row
    if (!value.exists && previous?.expiresAtMs && previous.expiresAtMs <= this.#nowMs() + CLOCK_SKEW_MS) {
      await this.#commit(key, row, tagOfExpiry(previous), [])
      return
    }
    // A restored value is recognized by its version. A deleted key has no version: its deletion counts as restored if
    // its tag is from the backup and the change feed did not report the deletion.
    const { restoredVersion = 0 } = this.#side
    const isRestored = value.exists
      ? value.version < restoredVersion
      : !isReported && row.tagVersion < restoredVersion
    const tag: Tag = {
      ...(isRestored || (await this.#stampsWrites())
        ? this.#tagOfOldWrite(previous)
        : tagOfWrite(previous, this.#side, this.#nowMs())),
      ...(value.exists ? { of: value.version, expiresAtMs: await this.#expiryOf(key) } : { isDeleted: true }),
    }
    await this.#commit(key, row, tag, [])
  }

  /**
   * A write of unknown age is ordered directly after the value that it replaced, so that it cannot undo a later write.
   * If it precedes the link, the preferred cluster wins only against another such write.
   */
  #tagOfOldWrite(previous: Tag | undefined): Tag {
    const { name, isPreferred, isStampedFromStart = false } = this.#side
    const tag = tagOfWrite(previous, { name, isPreferred: isPreferred && !isStampedFromStart }, 0)
    return isPreferred ? { ...tag, stampMs: tag.stampMs + 1 } : tag
  }

  async #stampsWrites(): Promise<boolean> {
    if (Math.abs(this.#nowMs() - this.#notUpgradedAtMs) < UPGRADE_POLL_MS) return false
    if (await stampsWrites(this.#side)) return true
    this.#notUpgradedAtMs = this.#nowMs()
    return false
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

/** Whether the tag describes the current value of the key rather than an earlier one. */
function isTagged({ value, tag, tagVersion }: TaggedRow): boolean {
  if (tag === undefined) return false
  if (!value.exists) return tag.isDeleted === true
  return tag.isDeleted !== true && (tag.of ?? tagVersion) === value.version
}
