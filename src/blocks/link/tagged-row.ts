import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'

export type LinkedStore = Pick<KeyValueStore, 'getMany' | 'commit'>

/** One of two clusters that copy a keyspace to each other. */
export interface LinkSide {
  readonly name: string
  readonly store: LinkedStore
  readonly keyspace: string
  /** Its writes win over those that did not know of them, whatever their times. */
  readonly isPreferred: boolean
  /** Set for a restored cluster: rows with smaller versions come from the backup. */
  readonly restoredVersion?: number | undefined
}

/** When a key got its value, and in which cluster. Decides which of two values is newer. */
export interface Tag {
  /** How many writes of the preferred cluster led up to this value; none by default. */
  readonly rank?: number
  readonly stampMs: number
  readonly from: string
  /** It was deleted then. */
  readonly isDeleted?: true
  /** Version of the value that it tells of; of the value that was written together with it by default. */
  readonly of?: number
}

/** Rows of tags lie under this first part of the key, which no keyspace can be called. */
export const tagPrefix = (keyspace: string): Uint8Array => utf8(`+tag\0${keyspace}\0`)

/** A key of a keyspace as one cluster has it. */
export interface TaggedRow {
  readonly value: Stored
  readonly tag: Tag | undefined
  /** Of the row that holds the tag. */
  readonly tagVersion: Stored['version']
}

/** The higher rank stays, then the later write, then that of the larger name. */
export function isNewer(tag: Tag, than: Tag | undefined): boolean {
  if (than === undefined) return true
  if (tag.rank !== than.rank) return (tag.rank ?? 0) > (than.rank ?? 0)
  return tag.stampMs === than.stampMs ? tag.from > than.from : tag.stampMs > than.stampMs
}

/** Reads and changes keys together with their tags, each in one commit that compares both. */
export class TaggedRows {
  readonly #side: LinkSide
  readonly #nowMs: () => number

  constructor(side: LinkSide, nowMs: () => number) {
    this.#side = side
    this.#nowMs = nowMs
  }

  /** `key` without that of its keyspace. A write that nobody has tagged yet is tagged now. `isReported`: the change feed has named the key. */
  async read(key: Uint8Array, { isReported = false } = {}): Promise<TaggedRow> {
    for (;;) {
      const row = await this.#read(key)
      if (isTagged(row) || (!row.value.exists && row.tag === undefined)) return row
      await this.#tag(key, row, isReported)
    }
  }

  /** Takes the value of another cluster in place of this one. False when the key has changed since it was read. */
  async replace(key: Uint8Array, row: TaggedRow, by: TaggedRow): Promise<boolean> {
    const { of: _, ...tag } = by.tag!
    const operation: Operation = by.value.exists
      ? { kind: 'put', key: this.#keyOf(key), value: by.value.value }
      : { kind: 'delete', key: this.#keyOf(key) }
    return this.#commit(key, row, tag, [operation])
  }

  async #read(key: Uint8Array): Promise<TaggedRow> {
    const { store } = this.#side
    const keys = [this.#keyOf(key), this.#tagKeyOf(key)]
    if (store.getMany === undefined) throw new DureError('unsupported', 'a link needs reads of several keys')
    const [value, tag] = (await store.getMany(keys)) as [Stored, Stored]
    return {
      value,
      tag: tag.exists ? parseRow(keys[1]!, tag.value, isTag) : undefined,
      tagVersion: tag.version,
    }
  }

  async #tag(key: Uint8Array, row: TaggedRow, isReported: boolean): Promise<void> {
    const { isPreferred, restoredVersion = 0 } = this.#side
    // A write that the backup caught before its tag is of unknown age. It gets the oldest possible tag, so that it replaces nothing newer.
    // A deletion has no version, but the change feed reports only those after the restore.
    const isRestored = row.value.exists
      ? row.value.version < restoredVersion
      : !isReported && row.tagVersion < restoredVersion
    // Later than what this cluster knew, whatever the clocks say.
    const stampMs = Math.max(isRestored ? 0 : Math.floor(this.#nowMs()), (row.tag?.stampMs ?? 0) + 1)
    // A new write also outranks those that the original made after the backup: it made fewer than `restoredVersion`.
    const known = row.tag?.rank ?? 0
    const rank = isPreferred ? Math.max(known, isRestored ? 0 : restoredVersion) + 1 : known
    const tag: Tag = {
      ...(rank > 0 && { rank }),
      stampMs,
      from: this.#side.name,
      ...(row.value.exists ? { of: row.value.version } : { isDeleted: true }),
    }
    await this.#commit(key, row, tag, [])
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

/** Whether the tag tells of what the key holds now, and of no earlier value. */
function isTagged({ value, tag, tagVersion }: TaggedRow): boolean {
  if (tag === undefined) return false
  if (!value.exists) return tag.isDeleted === true
  return tag.isDeleted !== true && (tag.of ?? tagVersion) === value.version
}
