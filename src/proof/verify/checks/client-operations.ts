import type { HistoryValue } from '../history/event.ts'
import { HistoryError } from '../history/history-error.ts'
import { pairEvents } from '../history/pair-events.ts'
import { lineOfEvent, type RecordedHistory } from '../history/recorded-history.ts'
import type { RecordedOperation } from '../history/recorded-operation.ts'
import { formatValue } from '../history/value/format-value.ts'
import { valueKey } from '../history/value/value-key.ts'
import type { Spent } from '../verdict/verdict.ts'

/** Returns the operations whose `f` is in `functions`, in call order. */
export function operationsOf(history: RecordedHistory, functions: readonly string[]): RecordedOperation[] {
  return pairEvents(history).filter(({ f }) => functions.includes(f))
}

/** The error for an event whose value the check cannot interpret. */
export function wrongShape(
  history: RecordedHistory,
  index: number,
  found: HistoryValue | undefined,
  parts: { readonly expected: string; readonly advice: string },
): HistoryError {
  const position = history.events.findIndex((event) => event.index === index)
  const line = position < 0 ? undefined : lineOfEvent(history, position)
  return new HistoryError({
    found: formatValue(found, { charactersMax: 80 }),
    ...parts,
    index,
    ...(line === undefined ? {} : { line }),
  })
}

/**
 * A `Map` key that identifies a history value. Safe integers are their own key, which avoids building strings for most
 * histories; other values use `valueKey`.
 */
export type ElementKey = string | number

export function elementKey(value: HistoryValue): ElementKey {
  return typeof value === 'number' && Number.isSafeInteger(value) ? value + 0 : valueKey(value)
}

/** Whether the operation certainly had no effect. */
export function didNotHappen(operation: RecordedOperation): boolean {
  return operation.outcome === 'failed'
}

/**
 * Reports the resources that a linear-time check used. `steps` counts the events and values that it visited, and `held`
 * counts the items that it kept in memory.
 */
export function spentOn(steps: number, held: number): Spent {
  const bytesOfOne = 100
  return { steps, memoryBytes: held * bytesOfOne }
}

/**
 * An event index greater than all real ones. It stands for an event that never happened, such as the return of an
 * operation that did not complete.
 */
export const never = Number.POSITIVE_INFINITY
