import { text, utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { escapedHex } from '../../../../ports/event-log/escaped-bytes.ts'
import {
  anyKeyOf,
  isAmbiguous,
  KEY_SEPARATOR,
  lookUpKey,
  textKeyOf,
} from '../../../../ports/event-log/event-key.ts'
import type { LogEvent, LogPosition } from '../../../../ports/event-log/event-log.ts'
import {
  countBetween,
  earlier,
  isBefore,
  positionFromText,
  positionToText,
} from '../../../../ports/event-log/position.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'

/**
 * Records the finished events that lie beyond the committed offset of a slot (virtual partition). The offset cannot
 * advance past an unfinished event, so without a checkpoint all later events would be redelivered. A missing or
 * outdated checkpoint is safe: it only causes redeliveries.
 */
export interface Checkpoint {
  /** Every event of the slot before this position is done, except those of the keys in `behind`. */
  readonly next: LogPosition
  /** For each key with unfinished events (see `lookUpKey`), the position before which its events are done. */
  readonly behind: ReadonlyMap<string, LogPosition>
}

type StoredEntry = readonly [key: string, position: string]

interface StoredCheckpoint {
  readonly next: string
  /** By the text of each key. An ambiguous text stands for all keys that have it, unless `exact` has one of them. */
  readonly behind: readonly StoredEntry[]
  /** The keys whose text is ambiguous. */
  readonly exact?: readonly StoredEntry[]
}

/** The maximum size of a checkpoint, chosen so that the checkpoints of all the group's slots fit in one commit. */
const BYTES_MAX = 100 << 10

export const isDoneAt = ({ next, behind }: Checkpoint, event: LogEvent): boolean =>
  isBefore(event, next) && isBefore(event, lookUpKey(behind, event) ?? next)

/**
 * Encodes a checkpoint as JSON. If `behind` (the keys with unfinished events) exceeds the size limit, the keys with the
 * latest positions are omitted. `next` is then moved back, so that the omitted keys' events do not count as done.
 */
export function encodeCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const oldestFirst = [...checkpoint.behind].sort(([, a], [, b]) => countBetween([], a) - countBetween([], b))
  const byText = new Map<string, LogPosition>()
  const exact = new Map<string, LogPosition>()
  let { next } = checkpoint
  let sizeBytes = 0
  for (const [key, position] of oldestFirst) {
    const textKey = textKeyOf(key)
    const isExact = isAmbiguous(textKey) && !checkpoint.behind.has(anyKeyOf(textKey))
    const [entries, name] = isExact ? [exact, key] : [byText, textKey]
    if (!entries.has(name)) sizeBytes += sizeOf([name, positionToText(position)])
    if (sizeBytes > BYTES_MAX) {
      next = earlier(next, position)
      continue
    }
    entries.set(name, earlier(entries.get(name) ?? position, position))
  }
  const stored: StoredCheckpoint = {
    next: positionToText(next),
    behind: storedEntries(byText),
    ...(exact.size > 0 && { exact: storedEntries(exact) }),
  }
  return utf8(JSON.stringify(stored))
}

const storedEntries = (positions: ReadonlyMap<string, LogPosition>): StoredEntry[] =>
  [...positions].map(([key, position]) => [key, positionToText(position)])

const sizeOf = (entry: StoredEntry): number => utf8(JSON.stringify(entry)).length + 1

/** Releases up to 0.8.0 stored a binary key as its text and its hexadecimal. */
function exactKeyOf(stored: string): string {
  const [key, hex] = stored.split(KEY_SEPARATOR)
  return hex === undefined ? key! : escapedHex(hex)
}

/** Decodes a stored checkpoint. Throws a `corrupt` error if the row is malformed. */
export const decodeCheckpoint = (row: Pick<StoredRow, 'key' | 'value'>): Checkpoint =>
  decodeRow(row, 'a checkpoint', (value) => {
    const { next, behind: byText, exact = [] } = JSON.parse(value) as StoredCheckpoint
    const behind = new Map(exact.map(([key, position]) => [exactKeyOf(key), positionFromText(position)]))
    const resolved = new Set(behind.keys().map(textKeyOf))
    for (const [storedKey, position] of byText) {
      const key = storedKey.toWellFormed()
      if (!resolved.has(key)) behind.set(isAmbiguous(key) ? anyKeyOf(key) : key, positionFromText(position))
    }
    return { next: positionFromText(next), behind }
  })

/** Decodes a stored log position. Throws a `corrupt` error if the row is malformed. */
export const decodePosition = (row: Pick<StoredRow, 'key' | 'value'>): LogPosition =>
  decodeRow(row, 'a position', positionFromText)

/** Decodes a row with `decode`, and converts any error into a `corrupt` error that names the row. */
export function decodeRow<Value>(
  { key, value }: Pick<StoredRow, 'key' | 'value'>,
  what: string,
  decode: (value: string) => Value,
): Value {
  try {
    return decode(text(value))
  } catch (cause) {
    throw new DureError('corrupt', `the row ${JSON.stringify(text(key))} is not ${what}`, { cause })
  }
}
