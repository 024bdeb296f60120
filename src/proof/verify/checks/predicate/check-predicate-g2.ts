import { checkOptions } from '../../../../foundation/check-names.ts'
import { counted } from '../../../../foundation/text/counted.ts'
import type { HistoryValue } from '../../history/event.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import { formatValue } from '../../history/value/format-value.ts'
import type { CheckResult } from '../../verdict/verdict.ts'
import { AnomalyList, conclude, inWords } from '../anomaly-list.ts'
import type { CheckOptions } from '../check-options.ts'
import { type ElementKey, elementKey, operationsOf, spentOn, wrongShape } from '../client-operations.ts'

export interface PredicateG2Result extends CheckResult {
  readonly statistics: PredicateG2Statistics
}

export interface PredicateG2Statistics {
  readonly keys: number
  /** Keys that exactly one transaction inserted. */
  readonly legal: number
  /** Keys that more than one transaction inserted. */
  readonly illegal: number
}

interface Inserts {
  readonly key: HistoryValue
  tried: number
  readonly done: number[]
}

/**
 * Checks transactions that insert a row for a key only if a predicate read finds none. For each key, at most one of
 * them may commit.
 *
 * ```ts
 * checkPredicateG2(history) // { f: 'insert', value: [key, [1, null]] } and { f: 'insert', value: [key, [null, 2]] }
 * ```
 *
 * If two commit, each one's read missed the other's insert. That is a cycle of anti-dependencies (Adya's G2).
 */
export function checkPredicateG2(history: RecordedHistory, options: CheckOptions = {}): PredicateG2Result {
  checkOptions('checkPredicateG2', options, { anomaliesMax: 'number' })
  const operations = operationsOf(history, ['insert'])
  const anomalies = new AnomalyList(['G2-predicate'], options)
  const keys = new Map<ElementKey, Inserts>()
  for (const operation of operations) {
    const key = keyOf(history, operation)
    const id = elementKey(key)
    const inserts = keys.getOrInsertComputed(id, () => ({ key, tried: 0, done: [] }))
    inserts.tried++
    if (operation.outcome === 'ok') inserts.done.push(operation.call)
  }
  let [legal, contested] = [0, 0]
  for (const { key, tried, done } of keys.values()) {
    if (tried > 1 && done.length > 0) contested++
    if (done.length === 1) legal++
    if (done.length < 2) continue
    const [first, second] = done as [number, number]
    anomalies.add('G2-predicate', () => ({
      explanation: `Operations ${inWords(done.slice(0, 8).map(String))} each inserted a row for key ${formatValue(key)} after finding none: each read by predicate what the other wrote.`,
      drawing: [
        `  ${first} ──rw──▶ ${second}`,
        `  ${second} ──rw──▶ ${first}   (no row of key ${formatValue(key)} seen, by both)`,
      ].join('\n'),
      events: done.slice(0, 8),
    }))
  }
  return {
    ...conclude(anomalies, {
      subject: 'The isolation of predicates',
      unknown:
        contested === 0
          ? 'Predicates cannot be checked: no key had both a successful insert and another attempt.'
          : undefined,
      valid: `${counted(contested, 'key')} with competing inserts: exactly one succeeded for each.`,
      spent: spentOn(operations.length, keys.size),
    }),
    statistics: { keys: keys.size, legal, illegal: anomalies.counts['G2-predicate'] },
  }
}

/**
 * Returns the key that an insert targets: the operation's `key` field, or else the first element of its `[key, ids]`
 * value.
 */
function keyOf(history: RecordedHistory, { key, value, call }: RecordedOperation): HistoryValue {
  if (key !== undefined) return key
  if (Array.isArray(value) && value.length === 2) return value[0] as HistoryValue
  throw wrongShape(history, call, value, {
    expected: 'a pair of a key and ids, as [7, [1, nil]]',
    advice: 'An insert names the key that its predicate is about.',
  })
}
