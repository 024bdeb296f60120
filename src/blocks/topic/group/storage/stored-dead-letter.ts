import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { ErrorDetails } from '../../../../foundation/error-details.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { escapedHex } from '../../../../ports/event-log/escaped-bytes.ts'
import type { LogEvent } from '../../../../ports/event-log/event-log.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { offsetOfKey } from './group-rows.ts'

/** Why an event was dead-lettered. */
export interface Failure {
  readonly attempts: number
  /** How often the handler has started (default `attempts`). */
  readonly runs?: number | undefined
  readonly firstError: string
  readonly error: string
  readonly errorDetails?: ErrorDetails | undefined
  readonly failedAt: number
}

/**
 * A dead letter. Its row holds the failure and the event's metadata as a JSON line, followed by the original payload.
 */
export interface StoredDeadLetter extends Failure {
  readonly event: LogEvent
  /** The event was too large for a row, which holds only the start of its data. A replay reads it from the log. */
  readonly isTruncated?: true | undefined
  /** Set if the row is malformed. The other fields then describe the row, and `event.data` is its value. */
  readonly corruption?: DureError
}

/** How much of each field of an event is kept if the event does not fit in a row. */
const TRUNCATED_LENGTH = 1_024

export function encodeDeadLetter({ event, ...failure }: StoredDeadLetter): Uint8Array {
  const { data, ...rest } = event
  const header = utf8(`${JSON.stringify({ ...failure, event: rest })}\n`)
  if (header.length + data.length > limits.valueBytesMax) {
    if (failure.errorDetails !== undefined && data.length < limits.valueBytesMax)
      return encodeDeadLetter({ ...failure, event, errorDetails: undefined })
    // Truncate an event that does not fit in a row. Only programs other than Dure can publish one, because Dure's own
    // size limit leaves room for the header.
    return encodeDeadLetter({ ...failure, event: truncated(event), isTruncated: true })
  }
  const bytes = new Uint8Array(header.length + data.length)
  bytes.set(header)
  bytes.set(data, header.length)
  return bytes
}

const truncated = ({ partition, offset, timeMs, id, key, data }: LogEvent): LogEvent => ({
  partition,
  offset,
  timeMs,
  id: id.slice(0, TRUNCATED_LENGTH),
  key: key.slice(0, TRUNCATED_LENGTH),
  data: data.subarray(0, TRUNCATED_LENGTH),
})

/**
 * Decodes a dead letter. For a malformed row it sets `corruption` instead of throwing, so that the rows after it can
 * still be listed.
 */
export function decodeDeadLetter({ key, value }: StoredRow): StoredDeadLetter & { readonly runs: number } {
  const end = value.indexOf(0x0a)
  try {
    const header = JSON.parse(text(value.subarray(0, end))) as StoredDeadLetter
    const { event, attempts, runs, firstError, error, errorDetails, failedAt, isTruncated } = header
    const areStrings = [event.id, event.key, firstError, error].every((each) => typeof each === 'string')
    const areNumbers = [event.timeMs, attempts, failedAt].every(Number.isFinite)
    const hasOffset = [event.partition, event.offset].every((each) => Number.isSafeInteger(each) && each >= 0)
    if (!(areStrings && areNumbers && hasOffset)) throw new Error('a field is missing, or has the wrong type')
    const data = value.subarray(end + 1)
    // Releases up to 0.8.0 stored the lossy text of a binary key as `key`.
    const { binaryKey, ...fields } = event as LogEvent & { readonly binaryKey?: string }
    return {
      attempts,
      runs: Number.isSafeInteger(runs) ? runs! : attempts,
      firstError,
      error,
      errorDetails,
      failedAt,
      event: { ...fields, ...(binaryKey !== undefined && { key: escapedHex(binaryKey) }), data },
      ...(isTruncated && { isTruncated }),
    }
  } catch (cause) {
    const error = `the row ${JSON.stringify(text(key))} is not a dead letter`
    const eventOffset = offsetOfKey(key) ?? { partition: 0, offset: 0 }
    const id = `${eventOffset.partition}-${eventOffset.offset}`
    return {
      attempts: 0,
      runs: 0,
      firstError: error,
      error,
      failedAt: 0,
      event: { ...eventOffset, id, key: id, timeMs: 0, data: value },
      corruption: new DureError('corrupt', error, { cause }),
    }
  }
}
