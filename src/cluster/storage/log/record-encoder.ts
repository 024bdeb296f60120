import type { GroupId, LogIndex, Term } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry, EntryKind } from '../../../protocols/raft/entry.ts'
import type { BatchBuffer } from './batch-buffer.ts'
import type { LogRecord } from './log.ts'

/**
 * A batch's body is a sequence of records; each begins with a byte of flags that says what follows, in this order.
 * Numbers are varints.
 *
 * - `RELEASED`: a segment sequence; all segments before it are no longer needed. No group, nothing else.
 * - the group, then
 * - `HARD_STATE`: term, vote (0 for none), commit index
 * - `RESET`, `COMPACTED`: index, term
 * - `RESTATED`: base index, base term, last index: a group's state at the start of a segment
 * - `ENTRIES`: count, first index, entries; they replace everything at or after the first index
 * - `REWRITTEN`: the same, but they supersede identical entries in an older segment and truncate nothing
 *
 * An entry is a byte (kind, and whether its term differs from the one before, 0 at first), the term if so, the length
 * and the data.
 */
export const HARD_STATE = 1
export const RESET = 2
export const COMPACTED = 4
export const ENTRIES = 8
export const REWRITTEN = 16
export const RESTATED = 32
export const RELEASED = 64

export const NEW_TERM = 4
/** The stored codes of the entry kinds. They must never change. */
const kindNumbers: Readonly<Record<EntryKind, number>> = { command: 0, membership: 1, 'no-op': 2 }

/** The maximum size of a varint. Ten times this size is enough for a record without its entries. */
const INTEGER_BYTES_MAX = 8
const FIELDS_BYTES_MAX = 10 * INTEGER_BYTES_MAX
const ENTRY_HEAD_BYTES_MAX = 1 + 2 * INTEGER_BYTES_MAX

export function encodeRecord(buffer: BatchBuffer, record: LogRecord): void {
  const { group, hardState, reset, compacted, entries } = record
  const hasEntries = entries !== undefined && entries.length > 0
  buffer.reserve(FIELDS_BYTES_MAX)
  buffer.byte(
    (hardState === undefined ? 0 : HARD_STATE) |
      (reset === undefined ? 0 : RESET) |
      (compacted === undefined ? 0 : COMPACTED) |
      (hasEntries ? ENTRIES : 0),
  )
  buffer.integer(group)
  if (hardState !== undefined) encodeHardState(buffer, hardState)
  if (reset !== undefined) encodePosition(buffer, reset)
  if (compacted !== undefined) encodePosition(buffer, compacted)
  if (hasEntries) encodeEntries(buffer, entries)
}

export function encodeRewritten(buffer: BatchBuffer, group: GroupId, entries: readonly Entry[]): void {
  buffer.reserve(FIELDS_BYTES_MAX)
  buffer.byte(REWRITTEN)
  buffer.integer(group)
  encodeEntries(buffer, entries)
}

export function encodeRestated(
  buffer: BatchBuffer,
  group: GroupId,
  hardState: HardState,
  base: { readonly index: LogIndex; readonly term: Term },
  last: LogIndex,
): void {
  buffer.reserve(FIELDS_BYTES_MAX)
  buffer.byte(HARD_STATE | RESTATED)
  buffer.integer(group)
  encodeHardState(buffer, hardState)
  encodePosition(buffer, base)
  buffer.integer(last)
}

export function encodeReleased(buffer: BatchBuffer, segment: number): void {
  buffer.reserve(FIELDS_BYTES_MAX)
  buffer.byte(RELEASED)
  buffer.integer(segment)
}

function encodeHardState(buffer: BatchBuffer, { term, vote, commitIndex }: HardState): void {
  buffer.integer(term)
  buffer.integer(vote ?? 0)
  buffer.integer(commitIndex)
}

function encodePosition(buffer: BatchBuffer, place: { readonly index: LogIndex; readonly term: Term }): void {
  buffer.integer(place.index)
  buffer.integer(place.term)
}

function encodeEntries(buffer: BatchBuffer, entries: readonly Entry[]): void {
  buffer.integer(entries.length)
  buffer.integer(entries[0]!.index)
  let term = 0
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!
    const data = entry.data
    buffer.reserve(ENTRY_HEAD_BYTES_MAX + data.length)
    const kind = kindNumbers[entry.kind]
    if (entry.term === term) {
      buffer.byte(kind)
    } else {
      term = entry.term
      buffer.byte(kind | NEW_TERM)
      buffer.integer(term)
    }
    buffer.integer(data.length)
    buffer.data(data)
  }
}
