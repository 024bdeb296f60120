import { namesUnder } from '../../blocks/core/rows/names-under.ts'
import { GroupRows } from '../../blocks/topic/group/group-rows.ts'
import { type GroupState, groupState } from '../../blocks/topic/inspect.ts'
import { StoredEventLog } from '../../blocks/topic/stored-log/stored-event-log.ts'
import { topicNames } from '../../blocks/topic/topic-names.ts'
import { text } from '../../foundation/bytes.ts'
import type { LogExtent } from '../../ports/event-log/event-log.ts'
import { positionFromText } from '../../ports/event-log/position.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { Allowance } from '../../blocks/core/rows/row-budget.ts'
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
const LAGS: ReadonlySet<string> = new Set([LAG, AGE])
const LETTERS = `Events that a group gave up, counted up to ${ROWS_MAX_EACH}, less when all have more than ${ROWS_MAX}.`

/** Topics and their groups as this node holds them itself. Nothing, where it cannot read yet. */
export async function topicMetrics(
  store: KeyValueStore,
  nowMs: number,
  rowsMax = ROWS_MAX,
): Promise<Metric[]> {
  const metrics: Metric[] = []
  const log = new StoredEventLog(store, READING)
  try {
    const groups: { readonly rows: GroupRows; readonly extent: LogExtent }[] = []
    for (const topic of await topicNames(store, READING)) {
      if (groups.length === GROUPS_MAX) break
      const extent = await log.extent(topic)
      for await (const name of namesUnder(store, `+group\0${topic}\0`, READING)) {
        const rows = new GroupRows(topic, name)
        if (groups.push({ rows, extent }) === GROUPS_MAX) break
      }
    }
    const allowance = new Allowance(rowsMax, groups.length)
    for (const { rows, extent } of groups) {
      const most = allowance.next(ROWS_MAX_EACH)
      const part = { ...READING, deadLettersMax: most, eventsMax: most }
      const state = await groupState(store, log, rows, extent, part)
      allowance.took(state.deadLetters)
      const all = metricsOf(rows.topic, state, nowMs)
      metrics.push(
        ...((await isElsewhere(store, rows, extent)) ? all.filter(({ help }) => !LAGS.has(help)) : all),
      )
    }
    return metrics
  } catch {
    return []
  }
}

/** Of a topic on Kafka only the positions of groups are here: a lag of 0 would hide what is not done. */
async function isElsewhere(store: KeyValueStore, rows: GroupRows, { end }: LogExtent): Promise<boolean> {
  const { value } = await store.get(rows.position(0), READING)
  return value !== undefined && positionFromText(text(value)).length > end.length
}

function metricsOf(topic: string, state: GroupState, nowMs: number): Metric[] {
  const { name: group, members, processes, events, oldestAtMs = nowMs, deadLetters } = state
  const gauge = (name: string, help: string, value: number, labels = {}): Metric => ({
    name,
    help,
    kind: 'gauge',
    value,
    labels: { topic, group, ...labels },
  })
  return [
    gauge('dure_group_lag_events', LAG, events),
    gauge('dure_group_lag_seconds', AGE, Math.max(0, nowMs - oldestAtMs) / 1_000),
    gauge('dure_group_dead_letters', LETTERS, deadLetters),
    gauge('dure_group_members', MEMBERS, members),
    ...processes.map(({ name, share }) => gauge('dure_group_member_share', SHARE, share, { member: name })),
  ]
}
