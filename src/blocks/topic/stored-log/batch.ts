import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { NewEvent } from '../../../ports/event-log/event-log.ts'

/** The metadata of one event. `trace` is present only if the event was published inside a trace. */
type EventHeader = readonly [id: string, key: string, timeMs: number, dataBytes: number, trace?: string]

/** Encodes the events of one append as one row: a JSON line with their headers, then their concatenated payloads. */
export function encodeBatch(events: readonly NewEvent[]): Uint8Array {
  const headers = events.map(({ id, key, timeMs, data, trace }): EventHeader => {
    const header = [id, key, timeMs, data.length] as const
    return trace === undefined ? header : [...header, trace]
  })
  return concatBytes([utf8(`${JSON.stringify(headers)}\n`), ...events.map(({ data }) => data)])
}

export const isEmptyBatch = (value: Uint8Array): boolean => value.length === 3 && text(value) === '[]\n'

export function decodeBatch(key: Uint8Array, value: Uint8Array): NewEvent[] {
  const end = value.indexOf(0x0a)
  let at = end + 1
  try {
    const headers = JSON.parse(text(value.subarray(0, end))) as readonly EventHeader[]
    return headers.map(([id, key, timeMs, dataBytes, trace]) => {
      const data = value.subarray(at, at + dataBytes)
      at += dataBytes
      return { id, key, timeMs, data, ...(trace !== undefined && { trace }) }
    })
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is not a batch of events: it is corrupt, or another program wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}
