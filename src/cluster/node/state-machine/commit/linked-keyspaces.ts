import { concatBytes, equalBytes, text, utf8 } from '../../../../foundation/bytes.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import {
  isTag,
  LONG_KEY,
  TAGS,
  type Tag,
  tagOfExpiry,
  tagOfWrite,
  type Writer,
} from '../../../../ports/key-value/link-tags.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { LINKS } from '../../../../ports/key-value/restore-markers.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import type { RowChange, Table } from '../../../storage/table/table.ts'
import type { RowOperation } from '../../../wire/command/command.ts'
import {
  numberAt,
  putNumber,
  ROW_HEAD_BYTES,
  rowAttachment,
  rowContent,
  space,
  userRowKey,
  userRowValue,
} from '../row.ts'
import { overlap } from './tracked-keyspaces.ts'

const linkRows = utf8(LINKS)
const tagRows = utf8(TAGS)
const clockKey = Uint8Array.of(space.wallClock)
/** The first byte of the keys of Dure's own rows. */
const RESERVED = linkRows[0]
/** Bounds the size of a tag, and with it the size of the feed's entry for the end of a lease. */
const CLUSTER_NAME_LENGTH_MAX = 64

/** A tag that the state machine wrote. */
export interface Stamp {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** The position of the tagged key among the keys that the entry removed, if it is one of them. */
  readonly removedAt?: number
}

/** The parts of `Work` that stamping uses. */
interface Stamping {
  readonly index: number
  readonly removed: readonly Uint8Array[]
  readonly changes: RowChange[]
  stamps: Stamp[] | undefined
}

interface LinkedKeyspace extends Writer {
  readonly prefix: Uint8Array
}

/**
 * Writes the tag of every changed key of a linked keyspace, in the entry that changes the key
 * (`ports/key-value/link-tags.ts`). The time comes from the log: each leader announces its wall clock with
 * `set-wall-clock`, and the log time of its later commands says how much has passed since.
 */
export class LinkedKeyspaces {
  readonly #table: Table
  /** Mirrors the link rows as they were at the end of the previous entry. */
  #linked: readonly LinkedKeyspace[] = []
  #isOutdated = false
  /** The leader's wall-clock time at log time 0. */
  #offsetMs = 0
  /** The log time of the command being applied. Unlike the state machine's, it is always from its own leader's clock. */
  #commandTimeMs = 0
  /** Whether the cluster's protocol version supports stamping. */
  isInUse = false

  constructor(table: Table) {
    this.#table = table
  }

  get hasLinks(): boolean {
    return this.#linked.length > 0
  }

  get #isStamping(): boolean {
    return this.#linked.length > 0 && this.isInUse
  }

  load(): void {
    const clock = this.#table.get(clockKey)
    this.#offsetMs = clock === undefined ? 0 : numberAt(clock, 0)
    this.#loadLinks()
  }

  /** Called before a command is applied. */
  begin(logTimeMs: number): void {
    this.#commandTimeMs = logTimeMs
  }

  /** Called once the changes of an entry are in the table. */
  end({ removed }: Stamping): void {
    if (this.#linked.length > 0) for (const key of removed) this.changed(key)
    if (this.#isOutdated) this.#loadLinks()
  }

  /** Called when a user row is written or deleted. */
  changed(key: Uint8Array): void {
    if (key[0] === RESERVED && overlap(linkRows, key)) this.#isOutdated = true
  }

  setWallClock(wallMs: number, { changes }: Stamping): void {
    this.#offsetMs = wallMs - this.#commandTimeMs
    const value = new Uint8Array(8)
    putNumber(value, 0, this.#offsetMs)
    changes.push({ key: clockKey, value })
  }

  /** Whether a key that starts with `prefix` could belong to a linked keyspace. */
  overlaps(prefix: Uint8Array): boolean {
    return this.#isStamping && this.#linked.some((keyspace) => overlap(keyspace.prefix, prefix))
  }

  /**
   * Stamps the operations of a commit. A delete is stamped even if it finds no row, because the other cluster may have
   * the key. A commit that writes the tag itself is the link's copy of a remote write, and keeps that tag.
   */
  stampOperations(operations: readonly RowOperation[], work: Stamping): void {
    if (!this.#isStamping) return
    for (const operation of operations) {
      const keyspace = this.#keyspaceOf(operation.key)
      if (keyspace === undefined) continue
      const key = tagKeyOf(operation.key)
      if (key.length > limits.keyBytesMax) {
        if (operation.kind === 'put') this.#write(this.#longKeyStamp(keyspace, operation.key), work)
        continue
      }
      if (operations.some((other) => other.key[0] === RESERVED && equalBytes(other.key, key))) continue
      const tag = tagOfWrite(this.#tagAt(key), keyspace, this.#wallMs)
      const rest =
        operation.kind === 'delete'
          ? { isDeleted: true as const }
          : { expiresAtMs: operation.ttlMs && this.#wallMs + operation.ttlMs }
      this.#write({ key, value: encodeTag({ ...tag, ...rest }) }, work)
    }
  }

  /**
   * Stamps the keys of `work.removed` from position `first` on, which must still be in the table. The end of a lease
   * counts as a deletion, and the end of a TTL does not.
   */
  stampRemoved(first: number, work: Stamping, changes: RowChange[]): void {
    if (!this.#isStamping) return
    for (let removedAt = first; removedAt < work.removed.length; removedAt++) {
      const removed = work.removed[removedAt]!
      const keyspace = this.#keyspaceOf(removed)
      const key = keyspace && tagKeyOf(removed)
      if (keyspace === undefined || key === undefined || key.length > limits.keyBytesMax) continue
      const previous = this.#tagAt(key)
      const tag: Tag | undefined =
        rowAttachment(this.#table.get(userRowKey(removed), ROW_HEAD_BYTES)!)?.kind === 'expiry'
          ? previous && tagOfExpiry(previous)
          : { ...tagOfWrite(previous, keyspace, this.#wallMs), isDeleted: true }
      if (tag !== undefined) this.#write({ key, value: encodeTag(tag), removedAt }, work, changes)
    }
  }

  get #wallMs(): number {
    return this.#offsetMs + this.#commandTimeMs
  }

  #keyspaceOf(key: Uint8Array): LinkedKeyspace | undefined {
    for (const keyspace of this.#linked)
      if (key.length > keyspace.prefix.length && overlap(keyspace.prefix, key)) return keyspace
    return undefined
  }

  #longKeyStamp({ prefix, name }: LinkedKeyspace, key: Uint8Array): Stamp {
    const longKey = key.subarray(prefix.length).toBase64()
    const value = encodeTag({ stampMs: this.#wallMs, from: name, isDeleted: true, longKey })
    return { key: concatBytes([tagRows, prefix, LONG_KEY]), value }
  }

  /** A malformed tag counts as missing, so that the next write of its key repairs it. */
  #tagAt(key: Uint8Array): Tag | undefined {
    const row = this.#table.get(userRowKey(key))
    const tag = row && (parseObject(row) as Tag | undefined)
    return tag && isTag(tag) && Number.isFinite(tag.rank ?? 0) ? tag : undefined
  }

  #write(stamp: Stamp, work: Stamping, changes = work.changes): void {
    const key = userRowKey(stamp.key)
    // No link gives a tag a TTL or a lease. The row of one that has either is left to expire, because its index needs it.
    const head = this.#table.get(key, ROW_HEAD_BYTES)
    if (head !== undefined && rowAttachment(head) !== undefined) return
    changes.push({ key, value: userRowValue(versionFromNumber(work.index), stamp.value, undefined) })
    ;(work.stamps ??= []).push(stamp)
  }

  /** Paused links count too. A keyspace with several links is preferred if any of them prefers this cluster. */
  #loadLinks(): void {
    const linked = new Map<string, LinkedKeyspace>()
    const { from, to } = prefixRange(linkRows)
    for (const row of this.#table.scan(userRowKey(from), userRowKey(to!))) {
      const [, keyspace = ''] = text(row.key.subarray(1)).split('\0')
      const { own, conflicts, restoredVersion } = parseObject(row.value) ?? {}
      const prefix = utf8(`${keyspace}\0`)
      if (typeof own !== 'string' || own.length > CLUSTER_NAME_LENGTH_MAX || prefix[0] === RESERVED) continue
      const other = linked.get(keyspace)
      linked.set(keyspace, {
        prefix,
        name: other?.name ?? own,
        isPreferred: other?.isPreferred === true || conflicts === `prefer:${own}`,
        restoredVersion: Math.max(
          other?.restoredVersion ?? 0,
          Number.isSafeInteger(restoredVersion) ? (restoredVersion as number) : 0,
        ),
      })
    }
    this.#linked = [...linked.values()]
    this.#isOutdated = false
  }
}

export const tagKeyOf = (key: Uint8Array): Uint8Array => concatBytes([tagRows, key])

const encodeTag = (tag: Tag): Uint8Array => utf8(JSON.stringify(tag))

/** Returns undefined for a malformed row, which must not stop the node. The link reports it when it reads the row. */
function parseObject(row: Uint8Array): Partial<Record<string, unknown>> | undefined {
  try {
    const parsed: unknown = JSON.parse(text(rowContent(row)))
    return typeof parsed === 'object' && parsed !== null ? parsed : undefined
  } catch {
    return undefined
  }
}
