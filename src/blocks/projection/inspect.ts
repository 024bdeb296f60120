import { utf8 } from '../../foundation/bytes.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import type { EventLog, LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween, later, positionToText, readableEnd } from '../../ports/event-log/position.ts'
import { countRange } from '../../ports/key-value/count-rows.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { listNames } from '../core/rows/list-names.ts'
import {
  checkpointPrefix,
  liveVersion,
  PROJECTIONS,
  readCheckpoint,
  versionOf,
} from '../core/rows/projection-checkpoints.ts'
import { electionOf } from '../keyspace/view-keyspace.ts'
import { queueRange } from '../lock/waiter.ts'
import { oldestOf } from '../topic/group/storage/lag.ts'
import { isInExternalLog, logOf, omitted } from '../topic/inspect.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { readCopies } from './checkpoint-copy.ts'
import { readStuck, type Stuck, stuckRows } from './stuck-rows.ts'

/** What the store records about one version of a projection. */
export interface ProjectionVersion {
  readonly name: string
  readonly version: number
  /** A `replaced` version is older than the live one, and is about to be removed. */
  readonly state: 'live' | 'building' | 'replaced' | 'stuck'
  /** Whether readers see this version. */
  readonly isLive: boolean
  /** Whether its rows are in SQL tables. */
  readonly isSql: boolean
  readonly topic: string
  /** How many processes run this version, including those on standby. */
  readonly processes: number
  readonly position?: LogPosition | undefined
  /** Why the projection cannot continue. A projection with a malformed row is listed with only its name and this error. */
  readonly error?: string
  readonly errorDetails?: ErrorDetails
}

export interface ProjectionLag {
  /** The number of events that this version has not applied. */
  readonly behind: number
  /** When the oldest of them was published. */
  readonly oldestAtMs?: number
  /** The events are in Kafka, to which the caller is not connected, so the lag is unknown. */
  readonly isExternal?: true
  /** The partitions that the lag omits. */
  readonly unavailablePartitions?: readonly number[]
}

export type ProjectionState = Omit<ProjectionVersion, 'position'> & ProjectionLag

/** Lists every version of every projection with its lag. `after` is the name of a projection. */
export async function* listProjections(
  store: KeyValueStore,
  log: EventLog,
  options: ReadOptions = {},
  after?: string,
): AsyncIterable<ProjectionState> {
  for await (const found of listVersions(store, options, after)) {
    const { position: _position, ...version } = found
    yield { ...version, ...(await lagOfVersion(store, log, found, options)) }
  }
}

export async function* listVersions(
  store: KeyValueStore,
  options: ReadOptions,
  after?: string,
): AsyncIterable<ProjectionVersion> {
  for await (const name of listNames(store, PROJECTIONS, options, after)) {
    if (name.startsWith('+')) continue
    try {
      yield* await versionsOf(store, name, options)
    } catch (error) {
      if (!hasCode(error, 'corrupt')) throw error
      const unknown = { version: 0, isLive: false, isSql: false, topic: '', processes: 0 }
      yield { name, state: 'stuck', ...unknown, error: errorText(error) }
    }
  }
}

export async function versionsOf(
  store: KeyValueStore,
  name: string,
  options: ReadOptions,
): Promise<ProjectionVersion[]> {
  const sql = await readCopies(store, name, options)
  const storeLive = await liveVersion(store, name, options)
  const found = new Map<number, { topic: string; position?: LogPosition; stuck?: Stuck; isSql: boolean }>()
  for (const [version, copy] of sql.copies) found.set(version, { ...copy, isSql: true })
  for await (const { key, value } of store.range(prefixRange(utf8(checkpointPrefix(name))), options))
    found.set(versionOf(key), { ...readCheckpoint(key, value), isSql: false })
  for await (const { key, value } of stuckRows(store, name, options)) {
    const stuck = readStuck(key, value)
    const checkpoint = found.get(versionOf(key))
    if (stuck.cursor === (checkpoint?.position && positionToText(checkpoint.position)))
      found.set(versionOf(key), { topic: stuck.topic, isSql: sql.copies.size > 0, ...checkpoint, stuck })
  }
  const versions: ProjectionVersion[] = []
  for (const [version, { topic, position, stuck, isSql }] of found) {
    const live = (isSql ? sql.live : storeLive) ?? 0
    if (version < live && position === undefined) continue
    const isLive = version === live
    const state = version < live ? 'replaced' : stuck ? 'stuck' : isLive ? 'live' : 'building'
    const processes = await countRange(store, queueRange('+election', electionOf({ name, version })), options)
    const error = state === 'stuck' && { error: stuck!.error, errorDetails: stuck!.errorDetails }
    versions.push({ name, version, state, isLive, isSql, topic, processes, position, ...error })
  }
  return versions.sort((left, right) => left.version - right.version)
}

/** `defaultLog` is the log of the caller's topics. The events of an event store are read from the store. */
export async function lagOfVersion(
  store: KeyValueStore,
  defaultLog: EventLog,
  { topic, position }: ProjectionVersion,
  options: ReadOptions,
): Promise<ProjectionLag> {
  if (topic === '') return { behind: 0 }
  const log = await logOf(store, defaultLog, topic, options)
  if (await isOutside(store, log, { topic, position }, options)) return { behind: 0, isExternal: true }
  const { start, end, withheld } = await log.extent(topic, {
    ...options,
    allowPartial: true,
    findWithheld: true,
  })
  const readableAtMs = await oldestTimeOf(log, topic, later(position ?? [], start), readableEnd(end), options)
  const oldestAtMs = oldestOf(readableAtMs, withheld?.oldestAtMs)
  return {
    behind: countBetween(position ?? start, readableEnd(end)) + (withheld?.count ?? 0),
    ...(oldestAtMs !== undefined && { oldestAtMs }),
    ...omitted(end),
  }
}

/** Whether a checkpoint counts the events of Kafka, although `log` is the store's. */
async function isOutside(
  store: KeyValueStore,
  log: EventLog,
  { topic, position = [] }: Pick<ProjectionVersion, 'topic' | 'position'>,
  options: ReadOptions,
): Promise<boolean> {
  if (!(log instanceof StoredEventLog)) return false
  const [offset = 0] = position
  if (position.length > 1 || offset > (await log.extent(topic, options)).end[0]!) return true
  return offset === 0 && isInExternalLog(store, log, topic, options)
}

async function oldestTimeOf(
  log: EventLog,
  topic: string,
  position: LogPosition,
  end: LogPosition,
  { signal }: ReadOptions,
): Promise<number | undefined> {
  const timesMs: number[] = []
  for (const [partition, endOffset] of end.entries()) {
    const offset = position[partition] ?? 0
    if (offset >= endOffset) continue
    try {
      for await (const [event] of log.read(topic, { from: end.with(partition, offset), to: end, signal })) {
        if (event === undefined) continue
        timesMs.push(event.timeMs)
        break
      }
    } catch (error) {
      // The event was applied and trimmed meanwhile.
      if (!hasCode(error, 'compacted')) throw error
    }
  }
  return timesMs.length === 0 ? undefined : Math.min(...timesMs)
}
