import { text } from '../../foundation/bytes.ts'
import type { EventLog, LogExtent } from '../../ports/event-log/event-log.ts'
import { countBetween, positionFromText } from '../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { RowBudget } from '../core/rows/row-budget.ts'
import { GroupRows, partsOf, SLOTS } from './group/group-rows.ts'
import { type Lag, lagOf } from './group/lag.ts'
import { decodeDeadLetter } from './group/stored-dead-letter.ts'

/** Further members of a group get no keys and stand by. */
export const ACTIVE_MEMBERS_MAX = SLOTS

/** A group of a topic, as it stands. */
export interface GroupState extends Lag {
  readonly name: string
  /** Processes that take part. */
  readonly members: number
  readonly processes: readonly GroupProcess[]
  readonly deadLetters: number
}

/** A member of a group. */
export interface GroupProcess {
  readonly name: string
  /** Its share of the keys, of 16. A member without one waits until another leaves. */
  readonly share: number
}

/** How much is read of a group. All of it by default. */
interface GroupReadOptions extends ReadOptions {
  readonly deadLettersMax?: number
  readonly eventsMax?: number
}

/** Topics that have events, or a group that waits for some. */
export async function topicNames(store: KeyValueStore, options?: ReadOptions): Promise<readonly string[]> {
  const names = new Set<string>()
  for (const prefix of ['+topic\0', '+group\0']) {
    for await (const name of listNames(store, prefix, options)) {
      // Events that wait to be told elsewhere.
      if (!name.startsWith('+')) names.add(name)
    }
  }
  return [...names].sort()
}

export interface TopicSummary {
  readonly name: string
  /** The number of retained events. */
  readonly events: number
  readonly groups: readonly GroupState[]
}

export async function inspectTopic(
  store: KeyValueStore,
  log: EventLog,
  name: string,
  limits: GroupReadOptions = {},
): Promise<TopicSummary> {
  const { deadLettersMax: _deadLettersMax, eventsMax: _eventsMax, ...readOptions } = limits
  const extent = await log.extent(name)
  const groups: GroupState[] = []
  for await (const rows of groupRows(store, name, readOptions))
    groups.push(await groupState(store, log, rows, extent, limits))
  return { name, events: countBetween(extent.start, extent.end), groups }
}

export interface GroupSample extends GroupState {
  readonly topic: string
  /** The events are in Kafka and only the group's offsets are in the store, so the lag is unknown. */
  readonly isExternal: boolean
}

interface SampleLimits {
  readonly groupsMax: number
  /** Shared by the dead letters of all groups. */
  readonly rowsMax: number
  readonly rowsPerGroupMax: number
}

/** The consumer groups of all topics, at a bounded total cost. */
export async function sampleGroups(
  store: KeyValueStore,
  log: EventLog,
  { groupsMax, rowsMax, rowsPerGroupMax }: SampleLimits,
  options: ReadOptions,
): Promise<GroupSample[]> {
  const groups: { readonly rows: GroupRows; readonly extent: LogExtent }[] = []
  for (const topic of await topicNames(store, options)) {
    if (groups.length === groupsMax) break
    const extent = await log.extent(topic)
    for await (const rows of groupRows(store, topic, options))
      if (groups.push({ rows, extent }) === groupsMax) break
  }
  const budget = new RowBudget(rowsMax, groups.length)
  const samples: GroupSample[] = []
  for (const { rows, extent } of groups) {
    const max = budget.next(rowsPerGroupMax)
    const state = await groupState(store, log, rows, extent, {
      ...options,
      deadLettersMax: max,
      eventsMax: max,
    })
    budget.spend(state.deadLetters)
    const { value } = await store.get(rows.position(0), options)
    const isExternal = value !== undefined && positionFromText(text(value)).length > extent.end.length
    samples.push({ ...state, topic: rows.topic, isExternal })
  }
  return samples
}

async function* groupRows(
  store: KeyValueStore,
  topic: string,
  options: ReadOptions,
): AsyncGenerator<GroupRows> {
  for await (const name of listNames(store, `+group\0${topic}\0`, options)) yield new GroupRows(topic, name)
}

async function groupState(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  extent: LogExtent,
  { deadLettersMax, eventsMax, ...readOptions }: GroupReadOptions,
): Promise<GroupState> {
  const names = new Map<string, string>()
  const slotCounts = new Map<string, number>()
  const pendingAtMs: number[] = []
  for await (const row of store.range(rows.membership, readOptions)) {
    const [, kind, id = ''] = partsOf(row.key)
    if (kind === 'again') {
      const { event, corruption } = decodeDeadLetter(row)
      // The members report a malformed row.
      if (corruption === undefined) pendingAtMs.push(event.timeMs)
    } else if (kind === 'member') names.set(id, text(row.value))
    else if (kind === 'owner') slotCounts.set(text(row.value), (slotCounts.get(text(row.value)) ?? 0) + 1)
  }
  const processes = [...names].map(([id, name]) => ({ name, share: slotCounts.get(id) ?? 0 }))
  let deadLetters = 0
  for await (const _ of store.range(rows.deadLetters, { ...readOptions, limit: deadLettersMax }))
    deadLetters++
  const lag = await lagOf(store, log, rows, extent, { ...readOptions, ...(eventsMax && { eventsMax }) })
  // An event that was replayed is not done either.
  const events = lag.events + pendingAtMs.length
  if (lag.oldestAtMs !== undefined) pendingAtMs.push(lag.oldestAtMs)
  return {
    name: rows.group,
    members: processes.length,
    processes,
    deadLetters,
    events,
    oldestAtMs:
      pendingAtMs.length === 0 ? undefined : pendingAtMs.reduce((left, right) => Math.min(left, right)),
  }
}
