import { type GroupSample, sampleGroups } from '../../blocks/topic/inspect.ts'
import { StoredEventLog } from '../../blocks/topic/stored-log/stored-event-log.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Metric } from './metric.ts'

/** A scrape counts no more dead letters of a group, and reads no more of its events. */
const ROWS_MAX_EACH = 1_000
/** And of all groups together. */
const ROWS_MAX = 10_000
const GROUPS_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const BOUND = `Of the first ${GROUPS_MAX} groups.`
const MEMBERS = `Processes that take part in a group. ${BOUND}`
const SHARE = `The share of the keys that each of them has, of 16. ${BOUND}`
const LAG = `Events that a group has not done. Every node tells the same. ${BOUND}`
const AGE = 'Since when the oldest of them waits: it also grows while no member is there.'
const DEAD_LETTERS = `Events that a group gave up, counted up to ${ROWS_MAX_EACH}, less when all have more than ${ROWS_MAX}.`

/** Topics and their groups as this node holds them itself. Nothing, where it cannot read yet. */
export async function topicMetrics(
  store: KeyValueStore,
  nowMs: number,
  rowsMax = ROWS_MAX,
): Promise<Metric[]> {
  const limits = { groupsMax: GROUPS_MAX, rowsMax, rowsPerGroupMax: ROWS_MAX_EACH }
  const groups = await sampleGroups(store, new StoredEventLog(store, READING), limits, READING).catch(
    () => [],
  )
  return groups.flatMap((group) => toMetrics(group, nowMs))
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
    // A lag of 0 would hide the backlog of a topic in Kafka.
    ...(sample.isExternal ? [] : lag),
    gauge('dure_group_dead_letters', DEAD_LETTERS, deadLetters),
    gauge('dure_group_members', MEMBERS, members),
    ...processes.map(({ name, share }) => gauge('dure_group_member_share', SHARE, share, { member: name })),
  ]
}
