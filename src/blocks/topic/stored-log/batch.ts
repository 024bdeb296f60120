import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { NewEvent } from '../../../ports/event-log/event-log.ts'

/** The metadata of one event. Without a trace, `trace` is absent, or empty if headers follow. An erased event has only its id. */
type EventHeader =
  | readonly [
      id: string,
      key: string,
      timeMs: number,
      dataBytes: number,
      trace?: string,
      headers?: NewEvent['headers'],
    ]
  | readonly [id: string]

/** An erased event keeps its offset, and the id by which readers recognize the log. It is never delivered. */
export interface StoredEvent extends NewEvent {
  readonly isErased?: true
}

const NO_DATA = new Uint8Array(0)

export const erased = (id: string): StoredEvent => ({ id, key: '', timeMs: 0, data: NO_DATA, isErased: true })

/** Encodes the events of one append as one row: a JSON line with their metadata, then their concatenated payloads. */
export function encodeBatch(events: readonly StoredEvent[]): Uint8Array {
  const metadata = events.map(({ id, key, timeMs, data, trace, headers, isErased }): EventHeader => {
    if (isErased) return [id]
    const header = [id, key, timeMs, data.length] as const
    if (headers !== undefined) return [...header, trace ?? '', headers]
    return trace === undefined ? header : [...header, trace]
  })
  return concatBytes([utf8(`${JSON.stringify(metadata)}\n`), ...events.map(({ data }) => data)])
}

export const EMPTY_BATCH_BYTES = 3

export const isEmptyBatch = (value: Uint8Array): boolean =>
  value.length === EMPTY_BATCH_BYTES && text(value) === '[]\n'

export function decodeBatch(key: Uint8Array, value: Uint8Array): StoredEvent[] {
  const end = value.indexOf(0x0a)
  let at = end + 1
  try {
    const metadata = JSON.parse(text(value.subarray(0, end))) as readonly EventHeader[]
    return metadata.map((header) => {
      if (header.length === 1) return erased(header[0])
      const [id, key, timeMs, dataBytes, trace, headers] = header
      const data = value.subarray(at, at + dataBytes)
      at += dataBytes
      return { id, key, timeMs, data, ...(trace && { trace }), ...(headers && { headers }) }
    })
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is not a batch of events: it is corrupt, or another program wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}
