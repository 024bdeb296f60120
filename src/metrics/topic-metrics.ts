import { type GroupSample, sampleGroups, sampleOutbox } from '../blocks/topic/inspect.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import type { Metric } from './metric.ts'

/** Limits the dead letters and the events that a scrape reads for each consumer group. */
const ROWS_MAX_EACH = 1_000
/** Limits the rows that a scrape reads for all groups together. */
const ROWS_MAX = 10_000
const GROUPS_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const BOUND = `For the first ${GROUPS_MAX} groups.`
const MEMBERS = `Processes in a consumer group. ${BOUND}`
const SHARE = `The share of the keys assigned to each member, out of 16. ${BOUND}`
const LAG = `Events that a consumer group has not processed. Every node reports the same value. ${BOUND}`
const AGE = 'Age of the oldest unprocessed event. It also grows while the group has no members.'
const DEAD_LETTERS = `Events that a consumer group has dead-lettered, counted up to ${ROWS_MAX_EACH}, or fewer if all groups together exceed ${ROWS_MAX}.`
const OUTBOX_DEAD_LETTERS = `Events of transactions that Kafka has refused, counted up to ${ROWS_MAX_EACH}, or fewer if all topics together exceed ${ROWS_MAX}. For the first ${GROUPS_MAX} topics.`

/**
 * Returns topic and consumer group metrics from this node's replica of the store. Empty if the store cannot be read.
 */
export async function topicMetrics(
  store: KeyValueStore,
  nowMs: number,
  rowsMax = ROWS_MAX,
): Promise<Metric[]> {
  const limits = { groupsMax: GROUPS_MAX, rowsMax, rowsPerGroupMax: ROWS_MAX_EACH }
  // A failed read omits only its own series. The scrape must still return the node's other metrics during an outage.
  const groups = await sampleGroups(store, new StoredEventLog(store, READING), limits, READING).catch(
    () => [],
  )
  const outbox = await sampleOutbox(store, limits, READING).catch(() => [])
  return [
    ...groups.flatMap((group) => toMetrics(group, nowMs)),
    ...outbox.map(
      ({ topic, deadLetters }): Metric => ({
        name: 'dure_outbox_dead_letters',
        help: OUTBOX_DEAD_LETTERS,
        kind: 'gauge',
        value: deadLetters,
        labels: { topic },
      }),
    ),
  ]
}

function toMetrics(sample: GroupSample, nowMs: number): Metric[] {
  const { topic, name: group, members, processes, events, oldestAtMs = nowMs, deadLetters } = sample
  const gauge = (name: string, help: string, value: number, labels = {}): Metric => ({
    name,
    help,
    kind: 'gauge',
    value,
    labels: { topic, group, ...labels },
  })
  const lag = [
    gauge('dure_group_lag_events', LAG, events),
    gauge('dure_group_lag_seconds', AGE, Math.max(0, nowMs - oldestAtMs) / 1_000),
  ]
  return [
    // Omit the consumer lag of a topic in Kafka. The node cannot measure it, and reporting 0 would hide a backlog.
    ...(sample.isExternal ? [] : lag),
    gauge('dure_group_dead_letters', DEAD_LETTERS, deadLetters),
    gauge('dure_group_members', MEMBERS, members),
    ...processes.map(({ name, share }) => gauge('dure_group_member_share', SHARE, share, { member: name })),
  ]
}
