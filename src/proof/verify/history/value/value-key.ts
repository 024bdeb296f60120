import type { HistoryValue } from '../event.ts'

/**
 * A string that two values share exactly when they are equal, for use as a Map key.
 *
 * ```ts
 * valueKey([1, 'x', null]) // '[1 "x" nil]'
 * ```
 *
 * Numbers and bigints are equal if they have the same value. Maps and sets are equal in any order. An array
 * never equals a set.
 */
export function valueKey(value: HistoryValue): string {
  switch (typeof value) {
    case 'number':
      return numberKey(value)
    case 'string':
      return JSON.stringify(value)
    case 'bigint':
    case 'boolean':
      return String(value)
    default:
      if (value === null) return 'nil'
      if (Array.isArray(value)) return arrayKey(value)
      return unorderedKey(value as ReadonlyMap<HistoryValue, HistoryValue> | ReadonlySet<HistoryValue>)
  }
}

function numberKey(value: number): string {
  // Convert numbers from 10^21 on to bigints. `String` would print them with an exponent, and their key would differ
  // from that of the equal bigint.
  if (Math.abs(value) >= 1e21 && Number.isFinite(value)) return String(BigInt(value))
  return String(value)
}

function arrayKey(values: readonly HistoryValue[]): string {
  let text = '['
  for (let at = 0; at < values.length; at++) text += (at === 0 ? '' : ' ') + valueKey(values[at]!)
  return `${text}]`
}

function unorderedKey(value: ReadonlyMap<HistoryValue, HistoryValue> | ReadonlySet<HistoryValue>): string {
  const parts: string[] = []
  if (value instanceof Set) {
    for (const element of value) parts.push(valueKey(element))
    return `#{${parts.sort().join(' ')}}`
  }
  for (const [key, of] of value as ReadonlyMap<HistoryValue, HistoryValue>)
    parts.push(`${valueKey(key)} ${valueKey(of)}`)
  return `{${parts.sort().join(', ')}}`
}
