import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Comparison, KeyValueStore, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import {
  isTag,
  type Tag,
  tagOfExpiry,
  tagOfWrite,
  tagPrefix,
  type Writer,
} from '../../ports/key-value/link-tags.ts'
import { absent, type Version, versionFromNumber } from '../../ports/key-value/version.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { readHeads } from './row-heads.ts'

export type LinkedStore = Pick<KeyValueStore, 'getMany' | 'range' | 'commit'>

/** Each key has two rows, and a request to the other cluster also names the row of the link. */
export const BATCH_KEYS_MAX = Math.floor((limits.commitOperationsMax - 1) / 2)

/** A key that disappears at most this long before its expiry time counts as expired, because clocks differ. */
const CLOCK_SKEW_MS = 1_000

/** One of the two clusters that replicate a keyspace to each other. */
export interface LinkSide extends Writer {
  readonly store: LinkedStore
  readonly keyspace: string
  /** See `Link.isStampedFromStart`. */
  readonly isStampedFromStart?: boolean | undefined
}

/** The tag of a key in one cluster (the metadata for conflict resolution), and the versions of the key's two rows. */
export interface RowState {
  readonly tag: Tag | undefined
  readonly tagVersion: Version
  readonly valueVersion: Version
}

export interface TaggedRow extends RowState {
  readonly value: Stored
}

/** Overwrites `key`, which was read as `row`, with the value and tag from another cluster. */
export interface Replacement {
  readonly key: Uint8Array
  readonly row: RowState
  readonly by: TaggedRow
}

/** Writes the tag of a key, and possibly its value, unless the key has changed since `row` was read. */
interface TagWrite {
  readonly key: Uint8Array
  readonly row: RowState
  readonly tag: Tag
  readonly operation?: Operation
}

/**
 * Reads and writes keys together with their tags (conflict-resolution metadata). Every write is a commit that compares
 * both rows. Keys exclude the keyspace prefix, and a call takes at most `BATCH_KEYS_MAX` distinct keys.
 */
export class TaggedRows {
  readonly #side: LinkSide
  readonly #nowMs: () => number
  readonly #valuePrefix: Uint8Array
  readonly #tagPrefix: Uint8Array

  constructor(side: LinkSide, nowMs: () => number) {
    this.#side = side
    this.#nowMs = nowMs
    this.#valuePrefix = keyspacePrefix(side.keyspace)
    this.#tagPrefix = tagPrefix(side.keyspace)
  }

  /** `readMany` for one key. */
  async read(key: Uint8Array): Promise<TaggedRow> {
    return (await this.readMany([key]))[0]!
  }

  /** Reads values and their tags. If the cluster did not stamp the last write of a key, `tag` is called first. */
  async readMany(keys: readonly Uint8Array[]): Promise<TaggedRow[]> {
    const tagKeys = keys.map((key) => this.#tagKeyOf(key))
    const found = await this.#getMany([...keys.map((key) => this.#keyOf(key)), ...tagKeys])
    const rows = tagKeys.map((tagKey, at): TaggedRow => {
      const [value, tag] = [found[at]!, found[keys.length + at]!]
      return { value, valueVersion: value.version, tag: parseTag(tagKey, tag), tagVersion: tag.version }
    })
    const untagged = keys.filter((_, at) => needsTag(rows[at]!))
    if (untagged.length === 0) return rows
    await this.tag(untagged)
    const tagged = await this.readMany(untagged)
    return rows.map((row) => (needsTag(row) ? tagged.shift()! : row))
  }

  /**
   * Reads only the tags, and assumes that each describes the current value. If one does not, the value is newer than
   * its tag, and `replaceMany` reports a conflict.
   */
  async readTags(keys: readonly Uint8Array[]): Promise<RowState[]> {
    const tagKeys = keys.map((key) => this.#tagKeyOf(key))
    return (await this.#getMany(tagKeys)).map((stored, at) => {
      const tag = parseTag(tagKeys[at]!, stored)
      return { tag, tagVersion: stored.version, valueVersion: describedVersion(tag, stored.version) }
    })
  }

  /**
   * Gives a tag to each key whose last write the cluster did not stamp, and returns the states of all keys. It reads no
   * values.
   */
  async tag(keys: readonly Uint8Array[]): Promise<RowState[]> {
    const states = new Map<Uint8Array, RowState>()
    for (let left = keys; left.length > 0;) {
      const valueKeys = left.map((key) => this.#keyOf(key))
      const [tags, heads] = await Promise.all([this.readTags(left), readHeads(this.#side.store, valueKeys)])
      const writes: TagWrite[] = []
      for (const [at, key] of left.entries()) {
        const row = { ...tags[at]!, valueVersion: heads[at]?.version ?? absent }
        if (!needsTag(row)) states.set(key, row)
        else writes.push({ key, row, tag: this.#newTag(row, heads[at]?.ttlMs) })
      }
      const { written, conflicts } = await this.#commit(writes)
      for (const [key, state] of written) states.set(key, state)
      left = conflicts.map(({ key }) => key)
    }
    return keys.map((key) => states.get(key)!)
  }

  /** `replaceMany` for one key. Returns false if the key has changed since `row` was read. */
  async replace(key: Uint8Array, row: RowState, by: TaggedRow): Promise<boolean> {
    return (await this.replaceMany([{ key, row, by }])).length === 0
  }

  /** Returns the replacements that were not applied, because their keys have changed. */
  async replaceMany(replacements: readonly Replacement[]): Promise<Replacement[]> {
    const writes = replacements.map((replacement) => {
      const { of: _, ...tag } = replacement.by.tag!
      return { ...replacement, tag, operation: this.#operationOf(replacement) }
    })
    return (await this.#commit(writes)).conflicts
  }

  #operationOf({ key, by: { tag, value } }: Replacement): Operation {
    if (!value.exists) return { kind: 'delete', key: this.#keyOf(key) }
    const leftMs = tag!.expiresAtMs && Math.max(Math.ceil(tag!.expiresAtMs - this.#nowMs()), limits.ttlMsMin)
    const expiry = leftMs !== undefined && { ttlMs: Math.min(leftMs, limits.ttlMsMax) }
    return { kind: 'put', key: this.#keyOf(key), value: value.value, ...expiry }
  }

  #getMany(keys: readonly Uint8Array[]): Promise<readonly Stored[]> {
    const { store } = this.#side
    if (store.getMany === undefined)
      throw new DureError('unsupported', 'a link requires a store that supports getMany')
    return store.getMany(keys)
  }

  #newTag({ valueVersion, tag: previous }: RowState, ttlMs: number | undefined): Tag {
    const exists = valueVersion !== absent
    if (!exists && previous?.expiresAtMs && previous.expiresAtMs <= this.#nowMs() + CLOCK_SKEW_MS)
      return tagOfExpiry(previous)
    const expiresAtMs = ttlMs && Math.ceil(this.#nowMs()) + ttlMs
    return {
      ...this.#tagOfOldWrite(previous),
      ...(exists ? { of: valueVersion, expiresAtMs } : { isDeleted: true }),
    }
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

  /** Commits the writes whose keys have not changed. Returns the new states of their tags, and the other writes. */
  async #commit<Write extends TagWrite>(
    writes: readonly Write[],
  ): Promise<{ readonly written: (readonly [Uint8Array, RowState])[]; readonly conflicts: Write[] }> {
    const conflicts: Write[] = []
    for (let left = writes; left.length > 0;) {
      const comparisons: Comparison[] = []
      const operations: Operation[] = []
      for (const { key, row, tag, operation } of left) {
        const tagKey = this.#tagKeyOf(key)
        comparisons.push(
          { key: this.#keyOf(key), version: row.valueVersion },
          { key: tagKey, version: row.tagVersion },
        )
        operations.push({ kind: 'put', key: tagKey, value: utf8(JSON.stringify(tag)) })
        if (operation !== undefined) operations.push(operation)
      }
      const result = await this.#side.store.commit({ comparisons, operations })
      if (result.committed) {
        const written = left.map(
          ({ key, row, tag }) => [key, { ...row, tag, tagVersion: result.version }] as const,
        )
        return { written, conflicts }
      }
      const isUnchanged = ({ row }: Write, at: number): boolean =>
        result.found[2 * at] === row.valueVersion && result.found[2 * at + 1] === row.tagVersion
      // If no key has changed, the link's own row has, and only a new read checks it again.
      if (left.every(isUnchanged)) return { written: [], conflicts: [...conflicts, ...left] }
      conflicts.push(...left.filter((write, at) => !isUnchanged(write, at)))
      left = left.filter(isUnchanged)
    }
    return { written: [], conflicts }
  }

  #keyOf(key: Uint8Array): Uint8Array {
    return concatBytes([this.#valuePrefix, key])
  }

  #tagKeyOf(key: Uint8Array): Uint8Array {
    return concatBytes([this.#tagPrefix, key])
  }
}

const parseTag = (key: Uint8Array, { value }: Stored): Tag | undefined => value && parseRow(key, value, isTag)

/** The version of the value that a tag describes. */
const describedVersion = (tag: Tag | undefined, tagVersion: Version): Version =>
  tag === undefined || tag.isDeleted === true ? absent : versionFromNumber(tag.of ?? tagVersion)

/** Whether the key was written or deleted after its tag. */
const needsTag = ({ tag, tagVersion, valueVersion }: RowState): boolean =>
  describedVersion(tag, tagVersion) !== valueVersion
