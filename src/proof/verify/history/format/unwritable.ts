import type { HistoryEvent, HistoryValue } from '../event.ts'
import { HistoryError } from '../history-error.ts'
import { formatValue } from '../value/format-value.ts'

const advice = 'Write it as dure or edn, which hold every history.'

/**
 * Creates the error for an event that the output format cannot express. Writers throw it rather than write something
 * that would read back differently.
 */
export function unwritable(
  event: HistoryEvent,
  what: string,
  value: HistoryValue | undefined,
  expected: string,
): HistoryError {
  const found = `${what} ${formatValue(value, { charactersMax: 40 })}`
  return new HistoryError({ found, expected, advice, index: event.index })
}

/**
 * Checks an event for an output format that stores neither timestamps nor indexes. Throws if the event has a timestamp,
 * or if its index differs from its position in the history.
 */
export function assertBare(event: HistoryEvent, position: number, form: string): void {
  if (event.index !== position)
    throw unwritable(event, 'the index', event.index, `${position}, its place: ${form} writes none`)
  if (event.timeNs !== undefined)
    throw unwritable(event, 'the time', event.timeNs, `no time: ${form} writes none`)
}
