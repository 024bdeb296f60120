import { checkOptions } from '../../../../foundation/check-names.ts'
import { counted } from '../../../../foundation/text/counted.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import { formatValue } from '../../history/value/format-value.ts'
import type { CheckResult } from '../../verdict/verdict.ts'
import { AnomalyList, conclude, inWords } from '../anomaly-list.ts'
import type { CheckOptions } from '../check-options.ts'
import { didNotHappen, spentOn } from '../client-operations.ts'
import { followClients, type LogAnomalies, logAnomalies } from './follow-clients.ts'
import { type LogOperation, readLogOperations } from './log-operations.ts'
import { type KnownMessage, PartitionLog } from './partition-log.ts'

export interface LogOptions extends CheckOptions {
  /**
   * Whether clients polled every partition to its end after the test. If so, an acknowledged message that no
   * client polled is an anomaly; otherwise it is only counted.
   */
  readonly finalPolls?: boolean
  /**
   * Whether clients read each partition from its beginning, as in Jepsen (default true). This decides when a message
   * that no client polled counts as lost. If true, it is lost once any client has polled a later message. If false, one
   * client must have polled both an earlier and a later message, with no reassignment in between.
   */
  readonly fromBeginning?: boolean
}

export interface LogResult extends CheckResult {
  readonly statistics: LogStatistics
}

export interface LogStatistics {
  readonly partitions: number
  readonly sent: number
  readonly acknowledged: number
  /** Distinct messages that were polled. */
  readonly polled: number
  /**
   * The number of acknowledged messages that no client polled. It excludes messages that a client polled past, which
   * count as lost.
   */
  readonly unseen: number
  /** How often the messages of one transaction were separated in the log by other messages. This is not an anomaly. */
  readonly interleavedSends: number
  readonly anomalies: Readonly<Record<string, number>>
}

/**
 * Checks that a partitioned log, such as Kafka, keeps what it acknowledged and delivers it in order.
 *
 * ```ts
 * checkLog(history) // [['send', 'a', [0, 1]]], [['poll', { a: [[0, 1], [1, 2]] }]]
 * ```
 *
 * Offsets give the order of messages, and message values are unique. A subscribing client may be reassigned
 * at any time, so only a client that assigns its own partitions must poll without gaps.
 */
export function checkLog(history: RecordedHistory, options: LogOptions = {}): LogResult {
  checkOptions('checkLog', options, {
    finalPolls: 'boolean',
    fromBeginning: 'boolean',
    anomaliesMax: 'number',
  })
  const operations = readLogOperations(history)
  const anomalies: LogAnomalies = new AnomalyList(logAnomalies, options)
  const logs = buildLogs(operations)
  let [sent, acknowledged, polled, unseen, values] = [0, 0, 0, 0, 0]
  for (const { sends, polls } of operations) values += sends.length + polls.length
  const spans = options.fromBeginning === false ? polledSpans(operations, logs) : undefined
  for (const log of logs.values()) {
    findConflicts(log, anomalies)
    const beyond = spans === undefined ? beyondAll(log) : beyondSpans(spans.get(log.key) ?? [])
    const lost = findLost(log, beyond, anomalies)
    for (const message of log.messages.values()) {
      if (message.sends > 0) sent++
      if (message.acknowledged >= 0) acknowledged++
      if (message.polled >= 0) polled++
      if (message.acknowledged < 0 || message.polled >= 0 || lost.has(message)) continue
      unseen++
      if (options.finalPolls === true)
        anomalies.add('unseen-message', () => ({
          explanation: `Operation ${message.acknowledged} sent ${nameOf(log, message)}, which was acknowledged, but never polled.`,
          events: [message.acknowledged],
        }))
    }
  }
  findUnexplained(operations, logs, anomalies)
  const interleavedSends = followClients(operations, logs, anomalies)
  return {
    ...conclude(anomalies, {
      subject: 'The log',
      unknown:
        polled === 0 || acknowledged === 0
          ? 'The log cannot be checked: no message was polled, or none was acknowledged.'
          : undefined,
      valid: `${counted(polled, 'message')} of ${counted(logs.size, 'partition')} polled in order, none lost or made up; ${unseen} acknowledged and not polled yet.`,
      spent: spentOn(operations.length + values, 3 * values),
    }),
    statistics: {
      partitions: logs.size,
      sent,
      acknowledged,
      polled,
      unseen,
      interleavedSends,
      anomalies: anomalies.counts,
    },
  }
}

/** Reconstructs each partition's log from the offsets that acknowledged sends and polls returned. */
function buildLogs(operations: readonly LogOperation[]): ReadonlyMap<string, PartitionLog> {
  const logs = new Map<string, PartitionLog>()
  const logOf = (key: string): PartitionLog => {
    return logs.getOrInsertComputed(key, () => new PartitionLog(key))
  }
  for (const { operation, sends, polls } of operations) {
    const { call } = operation
    for (const message of sends) {
      const log = logOf(message.key)
      const known = log.messageOf(message)
      if (didNotHappen(operation)) {
        if (known.failed < 0) known.failed = call
        continue
      }
      known.sends++
      if (known.sent < 0) known.sent = call
      if (operation.outcome === 'ok') known.acknowledged = call
      log.place(message)
    }
    for (const message of polls) {
      const log = logOf(message.key)
      const known = log.messageOf(message)
      if (known.polled < 0) known.polled = call
      log.place(message)
    }
  }
  for (const log of logs.values()) log.seal()
  return logs
}

function nameOf({ key }: PartitionLog, { value }: KnownMessage): string {
  return `message ${formatValue(value)} of partition ${key}`
}

function findConflicts(log: PartitionLog, anomalies: LogAnomalies): void {
  for (const [offset, ids] of log.conflicts) {
    const messages = [...ids].map((id) => log.messages.get(id)!)
    anomalies.add('inconsistent-offset', () => ({
      explanation: `At offset ${offset} of partition ${log.key} there were ${inWords(messages.slice(0, 8).map(({ value }) => formatValue(value)))}.`,
      drawing: messages
        .slice(0, 4)
        .map(({ value, acknowledged, polled }) => {
          const sights = [
            ...(acknowledged < 0 ? [] : [`sent by ${acknowledged}`]),
            ...(polled < 0 ? [] : [`polled by ${polled}`]),
          ]
          return `  offset ${offset}: ${formatValue(value)} (${sights.join(', ')})`
        })
        .join('\n'),
      events: messages
        .slice(0, 8)
        .map(({ acknowledged, polled }) => (acknowledged < 0 ? polled : acknowledged)),
    }))
  }
  for (const message of log.messages.values()) {
    const { offsets, sends, acknowledged, polled } = message
    // A message is a duplicate only if it appears at more offsets than the number of times that it was sent.
    if (offsets === undefined || offsets.size <= sends) continue
    anomalies.add('duplicate-message', () => ({
      explanation: `${nameOf(log, message)} is at offsets ${inWords(
        [...offsets]
          .sort((a, b) => a - b)
          .slice(0, 8)
          .map(String),
      )}, and was sent ${sends === 1 ? 'once' : `${sends} times`}.`.replace(/^m/, 'M'),
      events: [acknowledged, polled].filter((call) => call >= 0),
    }))
  }
}

/**
 * Returns a polled message that proves that some client read past position `index` of a partition's log, or undefined
 * if there is no such proof.
 */
type Beyond = (index: number) => KnownMessage | undefined

/**
 * Returns a function that tests whether some client read past a log position. It assumes that clients read from the
 * beginning, so every position up to the furthest polled message qualifies.
 */
function beyondAll(log: PartitionLog): Beyond {
  let furthest = -1
  let beyond: KnownMessage | undefined
  for (const message of log.messages.values()) {
    if (message.polled < 0) continue
    const index = log.firstIndex(message) ?? -1
    if (index > furthest) [furthest, beyond] = [index, message]
  }
  return (index) => (index <= furthest ? beyond : undefined)
}

/** The range of indexes that one client polled while a partition was assigned to it. */
interface PolledSpan {
  readonly from: number
  to: number
  last: KnownMessage
}

function polledSpans(
  operations: readonly LogOperation[],
  logs: ReadonlyMap<string, PartitionLog>,
): ReadonlyMap<string, PolledSpan[]> {
  const spans = new Map<string, PolledSpan[]>()
  /** The current span, by process and partition. */
  const open = new Map<number | string, Map<string, PolledSpan>>()
  for (const { operation, polls, assigned } of operations) {
    const { process } = operation
    if (assigned !== undefined || operation.outcome !== 'ok') open.delete(process)
    for (const polled of polls) {
      const log = logs.get(polled.key)!
      const index = log.indexOf(polled)
      if (index === undefined) continue
      let own = open.get(process)
      if (own === undefined) open.set(process, (own = new Map()))
      const message = log.messages.get(polled.id)!
      const span = own.get(polled.key)
      // A poll that goes backwards starts a new span.
      if (span !== undefined && index >= span.to) {
        span.to = index
        span.last = message
        continue
      }
      const begun = { from: index, to: index, last: message }
      own.set(polled.key, begun)
      spans.getOrInsert(polled.key, []).push(begun)
    }
  }
  return spans
}

function beyondSpans(spans: readonly PolledSpan[]): Beyond {
  const sorted = spans.toSorted((left, right) => left.from - right.from)
  /** `furthest[i]` is the span that ends last among `sorted[0]` to `sorted[i]`. */
  const furthest: PolledSpan[] = []
  for (const span of sorted) {
    const before = furthest.at(-1)
    furthest.push(before === undefined || span.to > before.to ? span : before)
  }
  return (index) => {
    let [low, high] = [0, sorted.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (sorted[middle]!.from <= index) low = middle + 1
      else high = middle
    }
    const span = furthest[low - 1]
    return span !== undefined && span.to >= index ? span.last : undefined
  }
}

/**
 * Reports acknowledged messages that were never polled although a client polled past them. Duplicates get the benefit
 * of the doubt: a polled message is taken to be at its first offset, and an unpolled one at its last.
 */
function findLost(log: PartitionLog, beyondOf: Beyond, anomalies: LogAnomalies): ReadonlySet<KnownMessage> {
  const lost = new Set<KnownMessage>()
  for (const message of log.messages.values()) {
    if (message.polled >= 0 || message.acknowledged < 0) continue
    const index = log.lastIndex(message)
    if (index === undefined) continue
    const beyond = beyondOf(index)
    if (beyond === undefined) continue
    lost.add(message)
    anomalies.add('lost-message', () => ({
      explanation: `Operation ${message.acknowledged} sent ${nameOf(log, message)}, acknowledged at offset ${message.offset}. It was never polled, although operation ${beyond.polled} polled ${formatValue(beyond.value)} at offset ${beyond.offset}, beyond it.`,
      drawing: `  ${log.key}: ... [${message.offset}: ${formatValue(message.value)}, never polled] ... [${beyond.offset}: ${formatValue(beyond.value)}, polled]`,
      events: [message.acknowledged, beyond.polled],
    }))
  }
  return lost
}

/**
 * Reports polled messages that should not have been visible: their send failed, they were never sent, or the polling
 * transaction itself sent them.
 */
function findUnexplained(
  operations: readonly LogOperation[],
  logs: ReadonlyMap<string, PartitionLog>,
  anomalies: LogAnomalies,
): void {
  for (const { operation, sends, polls } of operations) {
    const { call } = operation
    for (const { key, id } of polls) {
      const log = logs.get(key)!
      const message = log.messages.get(id)!
      const what = `Operation ${call} polled ${nameOf(log, message)}`
      if (sends.some((own) => own.key === key && own.id === id))
        anomalies.add('precommitted-read', () => ({
          explanation: `${what}, which it sends itself: what a transaction sends is not to be seen before it commits.`,
          events: [call],
        }))
      if (message.sent >= 0 && message.sent < operation.return!) continue
      if (message.sent < 0 && message.failed >= 0 && message.failed < operation.return!)
        anomalies.add('aborted-read', () => ({
          explanation: `${what}, whose send, operation ${message.failed}, failed.`,
          events: [message.failed, call],
        }))
      else
        anomalies.add('unexpected-message', () => ({
          explanation: `${what}, which ${message.sent < 0 ? 'was never sent' : `operation ${message.sent} sent only after the poll had returned`}.`,
          events: [call],
        }))
    }
  }
}
