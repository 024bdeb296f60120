import type { HistoryValue } from '../../verify/history/event.ts'

/** Converts JSON to a history value. Objects become maps that are keyed by field name. */
export function historyValueOf(json: unknown): HistoryValue {
  if (Array.isArray(json)) return json.map(historyValueOf)
  if (typeof json === 'object' && json !== null)
    return new Map(Object.entries(json).map(([name, value]) => [name, historyValueOf(value)]))
  return (json ?? null) as HistoryValue
}
