import type { HistoryValue } from '../../history/event.ts'
import { valueKey } from '../../history/value/value-key.ts'

/**
 * A `Map` key that identifies a history value. Safe integers, the common case, are their own key, which avoids building
 * a string; other values use `valueKey`.
 */
export type ElementKey = string | number

export function elementKey(value: HistoryValue): ElementKey {
  // Adding 0 normalizes -0 to 0.
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value + 0
  if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) return Number(value)
  return valueKey(value)
}
