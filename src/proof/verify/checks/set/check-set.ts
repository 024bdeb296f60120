import { checkOptions } from '../../../../foundation/check-names.ts'
import { counted } from '../../../../foundation/text/counted.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import { formatValue } from '../../history/value/format-value.ts'
import type { CheckResult } from '../../verdict/verdict.ts'
import { AnomalyList, conclude } from '../anomaly-list.ts'
import type { CheckOptions } from '../check-options.ts'
import { elementKey, never, operationsOf, spentOn } from '../client-operations.ts'
import { addedElements, elementsRead, whyUnexpected } from './elements.ts'

export interface SetResult extends CheckResult {
  readonly statistics: SetStatistics
}

export interface SetStatistics {
  /** Elements whose add was attempted. */
  readonly attempted: number
  /** Elements of which an add was acknowledged. */
  readonly acknowledged: number
  /** Elements in the final read whose add was attempted. */
  readonly found: number
  /** Elements that were found although none of their adds was acknowledged, which is allowed. */
  readonly recovered: number
  readonly lost: number
  readonly unexpected: number
  /** Elements that were found although all their adds failed. */
  readonly failed: number
  /**
   * The number of elements that are missing from the final read but do not count as lost, because their add was
   * acknowledged only after that read began.
   */
  readonly addedLater: number
}

/**
 * Checks that a final read contains what was added.
 *
 * ```ts
 * checkSet(history) // adds of one element each, then { f: 'read', value: [0, 1, 2] }
 * ```
 *
 * Only the last read counts, so make it once the system is quiescent. It must contain every element that was
 * acknowledged before it was called, and nothing that was never added.
 */
export function checkSet(history: RecordedHistory, options: CheckOptions = {}): SetResult {
  checkOptions('checkSet', options, { anomaliesMax: 'number' })
  const operations = operationsOf(history, ['add', 'read'])
  const elements = addedElements(operations)
  const read = lastRead(operations)
  const anomalies = new AnomalyList(['lost-element', 'failed-element', 'unexpected-element'], options)
  const values = read === undefined ? [] : elementsRead(history, read)
  const present = new Map(values.map((value) => [elementKey(value), value]))
  let [acknowledged, found, recovered, addedLater] = [0, 0, 0, 0]

  for (const [key, element] of elements) {
    const isAcknowledged = element.acknowledged !== never
    if (isAcknowledged) acknowledged++
    if (read === undefined) continue
    if (present.has(key)) {
      found++
      if (!isAcknowledged && element.call < read.return!) recovered++
    } else if (isAcknowledged && element.acknowledged > read.call) addedLater++
    else if (isAcknowledged)
      anomalies.add('lost-element', () => ({
        explanation: `Element ${formatValue(element.value)} was added by operation ${element.firstCall} and acknowledged at ${element.acknowledged}, but the final read, operation ${read.call}, which began after that, does not have it.`,
        events: [element.firstCall, element.acknowledged, read.call],
      }))
  }
  for (const [key, value] of present) {
    const unexpected = whyUnexpected(elements.get(key), read!.return!)
    if (unexpected !== undefined)
      anomalies.add(unexpected.name, () => ({
        explanation: `The final read, operation ${read!.call}, has element ${formatValue(value)}, but ${unexpected.because}.`,
        events: [read!.call],
      }))
  }
  return {
    ...conclude(anomalies, {
      subject: 'The set',
      unknown: whyUnknown(read, elements.size, present.size),
      valid: `The final read has all of ${counted(acknowledged - addedLater, 'acknowledged element')} and nothing that was not added.`,
      spent: spentOn(operations.length + values.length, elements.size + present.size),
    }),
    statistics: {
      attempted: elements.size,
      acknowledged,
      found,
      recovered,
      addedLater,
      lost: anomalies.counts['lost-element'],
      unexpected: anomalies.counts['unexpected-element'],
      failed: anomalies.counts['failed-element'],
    },
  }
}

function lastRead(operations: readonly RecordedOperation[]): RecordedOperation | undefined {
  let last: RecordedOperation | undefined
  for (const operation of operations) {
    if (operation.f !== 'read' || operation.outcome !== 'ok') continue
    if (last === undefined || operation.return! > last.return!) last = operation
  }
  return last
}

function whyUnknown(
  read: RecordedOperation | undefined,
  attempted: number,
  found: number,
): string | undefined {
  if (read === undefined)
    return 'The set cannot be checked: the history has no final read, a read that returned ok.'
  if (attempted === 0 && found === 0) return 'The set cannot be checked: nothing was added to it.'
  return undefined
}
