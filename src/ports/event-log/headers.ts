import { utf8 } from '../../foundation/bytes.ts'
import { describedType } from '../../foundation/text/described.ts'
import { refuseArgument } from '../key-value/limits.ts'
import type { NewEvent } from './event-log.ts'

/** The headers that Dure itself writes to Kafka. They are reserved on every engine, so that a topic can move there. */
export const RESERVED_HEADERS: ReadonlySet<string> = new Set([
  'ce_specversion',
  'ce_source',
  'ce_type',
  'ce_id',
  'ce_time',
  'content-type',
  'traceparent',
])

/** With the largest data, this still fits into one row of the store. */
const BYTES_MAX = 8 << 10

/** The size of an event's headers as JSON. */
export const headerBytes = ({ headers }: Pick<NewEvent, 'headers'>): number =>
  headers === undefined ? 0 : utf8(JSON.stringify(headers)).length

/** The objects that programs have received as `event.headers`. */
const received = new WeakSet<object>()

/** Returns the field of an event that is given to a program, whose value `publish` then accepts as it is. */
export function forwardableHeaders({ headers }: Pick<NewEvent, 'headers'>): Pick<NewEvent, 'headers'> {
  if (headers === undefined) return {}
  received.add(headers)
  return { headers }
}

/**
 * Validates the headers of a new event, and returns the event's field with a copy of them. Reserved headers are refused,
 * unless they are forwarded from another program's record. They are then passed to `onReserved`, and left out.
 */
export function copyHeaders(given: unknown, onReserved: (name: string) => void): Pick<NewEvent, 'headers'> {
  if (given === undefined) return {}
  if (typeof given !== 'object' || given === null || Symbol.iterator in given)
    refuseArgument(`headers is ${describedType(given)}`, "use a plain object, such as { type: 'paid' }")
  for (const name of Object.keys(given)) {
    if (!RESERVED_HEADERS.has(name)) continue
    if (!received.has(given))
      refuseArgument(
        `the header ${JSON.stringify(name)} is set by Dure`,
        'use another name, or, to forward the headers of an event, pass event.headers itself instead of a copy',
      )
    onReserved(name)
  }
  const entries = Object.entries(given).filter(([name]) => !RESERVED_HEADERS.has(name))
  for (const [name, value] of entries) {
    const header = `the header ${JSON.stringify(name)}`
    if (typeof value !== 'string' || !value.isWellFormed() || !name.isWellFormed())
      refuseArgument(`${header} is not a well-formed string`, 'convert it with String(…)')
  }
  const field = entries.length === 0 ? {} : { headers: Object.fromEntries<string>(entries) }
  if (headerBytes(field) > BYTES_MAX)
    refuseArgument(`the headers have ${headerBytes(field)} bytes`, `at most ${BYTES_MAX} are allowed`)
  return field
}
