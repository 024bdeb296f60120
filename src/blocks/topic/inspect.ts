import { text } from '../../foundation/bytes.ts'
import type { EventLog, LogExtent } from '../../ports/event-log/event-log.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { namesUnder } from '../core/rows/names-under.ts'
import { decodeLetter } from './group/dead-letter.ts'
import { GroupRows, partsOf } from './group/group-rows.ts'
import { type Lag, lagOf } from './group/lag.ts'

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
export interface GroupPart extends ReadOptions {
  readonly deadLettersMax?: number
  readonly eventsMax?: number
}

export async function groupsOf(
  store: KeyValueStore,
  log: EventLog,
  topic: string,
): Promise<readonly GroupState[]> {
  const groups: GroupState[] = []
  const extent = await log.extent(topic)
  for await (const name of namesUnder(store, `+group\0${topic}\0`)) {
    groups.push(await groupState(store, log, new GroupRows(topic, name), extent))
  }
  return groups
}

export async function groupState(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  extent: LogExtent,
  { deadLettersMax, eventsMax, ...reading }: GroupPart = {},
): Promise<GroupState> {
  const names = new Map<string, string>()
  const shares = new Map<string, number>()
  const again: number[] = []
  for await (const row of store.range(rows.membership, reading)) {
    const [, kind, id = ''] = partsOf(row.key)
    if (kind === 'again') {
      const { event, corruption } = decodeLetter(row)
      // The members report a malformed row.
      if (corruption === undefined) again.push(event.timeMs)
    } else if (kind === 'member') names.set(id, text(row.value))
    else if (kind === 'owner') shares.set(text(row.value), (shares.get(text(row.value)) ?? 0) + 1)
  }
  const processes = [...names].map(([id, name]) => ({ name, share: shares.get(id) ?? 0 }))
  let deadLetters = 0
  for await (const _ of store.range(rows.letters, { ...reading, limit: deadLettersMax })) deadLetters++
  const lag = await lagOf(store, log, rows, extent, { ...reading, ...(eventsMax && { eventsMax }) })
  // An event that was replayed is not done either.
  const events = lag.events + again.length
  if (lag.oldestAtMs !== undefined) again.push(lag.oldestAtMs)
  return {
    name: rows.group,
    members: processes.length,
    processes,
    deadLetters,
    events,
    oldestAtMs: again.length === 0 ? undefined : again.reduce((left, right) => Math.min(left, right)),
  }
}
