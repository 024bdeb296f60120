import type { HistoryValue } from '../../history/event.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import { formatValue } from '../../history/value/format-value.ts'
import { elementsOf, entriesOf } from '../../history/value/parts-of.ts'
import { valueKey } from '../../history/value/value-key.ts'
import { type ElementKey, elementKey, operationsOf, wrongShape } from '../client-operations.ts'

/** A message that was sent or polled. */
export interface LogMessage {
  /** The partition as a string, because JSON turns numeric map keys into strings. */
  readonly key: string
  readonly value: HistoryValue
  readonly id: ElementKey
  /** The message's offset in the partition, if known. */
  readonly offset: number | undefined
}

export interface LogOperation {
  readonly operation: RecordedOperation
  readonly sends: readonly LogMessage[]
  /** The polled messages in order. Empty unless the operation was ok. */
  readonly polls: readonly LogMessage[]
  /** The partitions of an `assign` or `subscribe`. */
  readonly assigned: ReadonlySet<string> | undefined
}

/**
 * Parses the operations of a Kafka-style history. The value of a `send`, `poll` or `txn` is a list of steps:
 *
 * - `['send', key, value]`, whose response is `['send', key, [offset, value]]`;
 * - `['poll']`, whose response is `['poll', { key: [[offset, value], …] }]`.
 *
 * The value of an `assign` or `subscribe` is a list of partition keys.
 */
export function readLogOperations(history: RecordedHistory): readonly LogOperation[] {
  return operationsOf(history, ['send', 'poll', 'txn', 'assign', 'subscribe']).map((operation) => {
    const { f, outcome, value, answer } = operation
    const sends: LogMessage[] = []
    const polls: LogMessage[] = []
    if (f === 'assign' || f === 'subscribe') {
      const keys = elementsOf(outcome === 'ok' ? (answer ?? value) : value) ?? []
      return { operation, sends, polls, assigned: new Set(keys.map(partitionName)) }
    }
    const isOk = outcome === 'ok'
    const index = isOk ? operation.return! : operation.call
    const parts = elementsOf(isOk ? answer : value)
    if (parts === undefined) throw wrongMicroOperation(history, index, isOk ? answer : value)
    for (const part of parts) {
      if (!Array.isArray(part) || part.length === 0) throw wrongMicroOperation(history, index, part)
      const fields = part as readonly HistoryValue[]
      if (fields[0] === 'send' && fields.length === 3) sends.push(sendOf(fields, isOk))
      else if (fields[0] !== 'poll') throw wrongMicroOperation(history, index, part)
      else if (isOk) readPoll(history, index, fields, polls)
    }
    if (isOk) requireSameSteps(history, operation)
    return { operation, sends, polls, assigned: undefined }
  })
}

/**
 * Throws unless the response lists the same send and poll steps as the request. Otherwise the check would judge
 * operations that the client never requested.
 */
function requireSameSteps(
  history: RecordedHistory,
  { value, answer, call, return: returned }: RecordedOperation,
): void {
  const asked = elementsOf(value) ?? []
  const answered = elementsOf(answer)!
  const isSame = (step: HistoryValue, at: number): boolean => {
    const [wanted, found] = [step, answered[at]] as readonly (readonly HistoryValue[])[]
    if (wanted![0] !== found![0]) return false
    if (wanted![0] !== 'send') return true
    const [sent, stored] = [sendOf(wanted!, false), sendOf(found!, true)]
    return sent.key === stored.key && sent.id === stored.id
  }
  if (asked.length === answered.length && asked.every(isSame)) return
  throw wrongShape(history, returned!, answer, {
    expected: `the steps of event ${call}, ${formatValue(value, { charactersMax: 80 })}`,
    advice: 'A response repeats the steps of its request, with offsets and polled messages filled in.',
  })
}

function sendOf([, key, value]: readonly HistoryValue[], isOk: boolean): LogMessage {
  const pair = isOk && Array.isArray(value) && value.length === 2 ? (value as HistoryValue[]) : undefined
  const isPlaced = pair !== undefined && (pair[0] === null || isOffset(pair[0]))
  const sent = isPlaced ? pair[1]! : value!
  const offset = isPlaced ? offsetOf(pair[0]!) : undefined
  return { key: partitionName(key!), value: sent, id: elementKey(sent), offset }
}

function readPoll(
  history: RecordedHistory,
  index: number,
  fields: readonly HistoryValue[],
  polls: LogMessage[],
): void {
  if (fields.length === 1) return
  const entries = entriesOf(fields[1])
  if (entries === undefined) throw wrongMicroOperation(history, index, fields)
  for (const [key, messages] of entries) {
    const name = partitionName(key)
    const pairs = elementsOf(messages)
    if (pairs === undefined) throw wrongMicroOperation(history, index, messages)
    for (const pair of pairs) {
      if (!Array.isArray(pair) || pair.length !== 2 || !(pair[0] === null || isOffset(pair[0])))
        throw wrongMicroOperation(history, index, pair)
      const [offset, value] = pair as HistoryValue[]
      polls.push({ key: name, value: value!, id: elementKey(value!), offset: offsetOf(offset!) })
    }
  }
}

function isOffset(value: HistoryValue | undefined): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}

function offsetOf(value: HistoryValue): number | undefined {
  return isOffset(value) ? value : undefined
}

function partitionName(key: HistoryValue): string {
  return typeof key === 'string' ? key : valueKey(key)
}

function wrongMicroOperation(history: RecordedHistory, index: number, found: HistoryValue | undefined) {
  return wrongShape(history, index, found, {
    expected:
      'a list of ["send", key, value], answered by ["send", key, [offset, value]], and ["poll"], answered by ["poll", {key: [[offset, value]]}]',
    advice: 'Name partitions by keys, and messages by offset and value.',
  })
}
