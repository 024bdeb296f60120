import type { HistoryValue } from '../../verify/history/event.ts'
import { equalValues } from '../../verify/history/value/equal-values.ts'
import { formatValue } from '../../verify/history/value/format-value.ts'
import type { ReportOperation } from './report-operation.ts'

/**
 * Formats an operation briefly enough for a bar in a drawing: `read 4 → 17`, `write 4 17`, `txn append 8 1 · r 9 [… 3,
 * 4]`.
 */
export function describeOperation(operation: ReportOperation, charactersMax = 36): string {
  const { f, key, value, answer, outcome } = operation
  const asked = value === null ? '' : ` ${brief(value)}`
  const name = key === undefined ? f : `${f} ${brief(key)}`
  const text =
    outcome !== 'ok' || answer === undefined
      ? `${name}${asked}${outcome === 'failed' ? ' ✕' : ' ?'}`
      : equalValues(answer, value)
        ? `${name}${asked}`
        : Array.isArray(value)
          ? // The result of a transaction or a pair repeats its request, with the values that were read filled in.
            `${name} ${brief(answer)}`
          : `${name}${asked} → ${brief(answer)}`
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax - 1)}…`
}

/** Formats a value for the page: a transaction as its steps, and anything else as the checkers format it. */
export function describeValue(value: HistoryValue, charactersMax: number): string {
  if (!isTransaction(value)) return formatValue(value, { charactersMax })
  let text = ''
  for (const step of value) {
    if (text.length > charactersMax) break
    text += `${text === '' ? '' : ' · '}${describeStep(step, (part) => formatValue(part, { charactersMax }))}`
  }
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax - 1)}…`
}

/** The names of transaction steps, in the histories of all supported tools. */
const steps: ReadonlySet<HistoryValue> = new Set(['r', 'w', 'append', 'read', 'write'])

type Step = readonly [f: string, key: HistoryValue, value: HistoryValue]

function isTransaction(value: HistoryValue): value is readonly Step[] {
  return (
    Array.isArray(value) &&
    value.length > 0 &&
    value.every((step) => Array.isArray(step) && step.length === 3 && steps.has(step[0]))
  )
}

function describeStep([f, key, value]: Step, format: (value: HistoryValue) => string): string {
  return value === null ? `${f} ${format(key)}` : `${f} ${format(key)} ${format(value)}`
}

const TAIL = 3

function brief(value: HistoryValue): string {
  if (isTransaction(value)) return value.map((step) => describeStep(step, brief)).join(' · ')
  // Show only the end of a long list, because appended lists share their beginning and differ in their last elements.
  if (Array.isArray(value) && value.length > TAIL + 1)
    return `[… ${value.slice(-TAIL).map(brief).join(', ')}]`
  return formatValue(value, { charactersMax: 120 })
}
