import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyRange, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { NUMBER_DIGITS } from '../../ports/key-value/numbered-key.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { digestOf } from '../topic/stored-log/erase-events.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { STREAMS, type StreamRows } from './stream-rows.ts'

// These rows stand where those of a stream with an empty name would, so the role of the event store covers them.

/** States that the topic's events of `stream` before the offset `end` belong to a removed stream. */
export interface Removal {
  readonly key: Uint8Array
  /** The digest of the stream's name, so that the record does not keep the name. */
  readonly stream: string
  readonly end: number
  readonly removedAtMs: number
}

const prefixOf = (eventStore: string): string => `${STREAMS}${eventStore}\0\0removed\0`

/** The range of an event store's removals, oldest first. */
export const removalsOf = (eventStore: string): KeyRange => prefixRange(utf8(prefixOf(eventStore)))

/** The key of the row that a process holds while it erases. */
export const erasingKey = (eventStore: string): Uint8Array => utf8(`${STREAMS}${eventStore}\0\0erasing`)

/** Returns the write that records a removal. Its commit must check that the stream has no events. */
export async function recordRemoval(
  { store, runtime }: BlockContext,
  { eventStore, stream }: StreamRows,
  call: CallOptions,
): Promise<Operation> {
  const { end } = await new StoredEventLog(store).extent(eventStore, call)
  const key = utf8(
    `${prefixOf(eventStore)}${String(end[0]).padStart(NUMBER_DIGITS, '0')}\0${digestOf(stream)}`,
  )
  return { kind: 'put', key, value: utf8(JSON.stringify(runtime.clock.wallMs())) }
}

export function readRemoval({ key, value }: StoredRow): Removal {
  const [end, stream] = text(key).split('\0').slice(-2)
  return {
    key,
    stream: stream!,
    end: Number(end),
    removedAtMs: parseRow<number>(key, value, Number.isFinite),
  }
}
