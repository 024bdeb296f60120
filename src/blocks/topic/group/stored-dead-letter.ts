import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ErrorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { LogEvent } from '../../../ports/event-log/event-log.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { offsetOfKey } from './group-rows.ts'

/** Why an event was dead-lettered. */
export interface Failure {
  readonly attempts: number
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
  /** Set if the row is malformed. The other fields then describe the row, and `event.data` is its value. */
  readonly corruption?: DureError
}

export function encodeDeadLetter({ event, ...failure }: StoredDeadLetter): Uint8Array {
  const { data, ...rest } = event
  const header = utf8(`${JSON.stringify({ ...failure, event: rest })}\n`)
  if (header.length + data.length > limits.valueBytesMax && failure.errorDetails !== undefined) {
    return encodeDeadLetter({ ...failure, event, errorDetails: undefined })
  }
  const bytes = new Uint8Array(header.length + data.length)
  bytes.set(header)
  bytes.set(data, header.length)
  return bytes
}

/** Never throws: a malformed row must not hide the rows after it. */
export function decodeDeadLetter({ key, value }: StoredRow): StoredDeadLetter {
  const end = value.indexOf(0x0a)
  try {
    const header = JSON.parse(text(value.subarray(0, end))) as StoredDeadLetter
    const { event, attempts, firstError, error, errorDetails, failedAt } = header
    const areStrings = [event.id, event.key, firstError, error].every((each) => typeof each === 'string')
    const areNumbers = [event.timeMs, attempts, failedAt].every(Number.isFinite)
    const hasOffset = [event.partition, event.offset].every((each) => Number.isSafeInteger(each) && each >= 0)
    if (!(areStrings && areNumbers && hasOffset)) throw new Error('a field is missing, or has the wrong type')
    const data = value.subarray(end + 1)
    return { attempts, firstError, error, errorDetails, failedAt, event: { ...event, data } }
  } catch (cause) {
    const error = `the row ${JSON.stringify(text(key))} is not a dead letter`
    const eventOffset = offsetOfKey(key) ?? { partition: 0, offset: 0 }
    const id = `${eventOffset.partition}-${eventOffset.offset}`
    return {
      ...{ attempts: 0, firstError: error, error, failedAt: 0 },
      event: { ...eventOffset, id, key: id, timeMs: 0, data: value },
      corruption: new DureError('corrupt', error, { cause }),
    }
  }
}
