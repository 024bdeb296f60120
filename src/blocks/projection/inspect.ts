import { utf8 } from '../../foundation/bytes.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import type { EventLog, LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween, positionToText, readableEnd } from '../../ports/event-log/position.ts'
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
import { omitted } from '../topic/inspect.ts'
import { readStuck, type Stuck, stuckRows } from './stuck-rows.ts'

export interface ProjectionState {
  readonly name: string
  readonly version: number
  /** Whether readers see this version. */
  readonly isLive: boolean
  readonly topic: string
  /** The lag: the number of events that this version has not applied. */
  readonly behind: number
  /** The partitions that `behind` omits. */
  readonly unavailablePartitions?: readonly number[]
  /** Why the projection cannot continue. A projection with a malformed row is listed with only its name and this error. */
  readonly error?: string
  readonly errorDetails?: ErrorDetails
}

/** Lists every version of every projection in the store, for inspection. */
export async function* listProjections(
  store: KeyValueStore,
  log: EventLog,
  options?: ReadOptions,
): AsyncIterable<ProjectionState> {
  for await (const name of listNames(store, PROJECTIONS, options)) {
    if (name.startsWith('+')) continue
    try {
      yield* await versionsOf(name, { store, log, options })
    } catch (error) {
      if (!hasCode(error, 'corrupt')) throw error
      yield { name, version: 0, isLive: false, topic: '', behind: 0, error: errorText(error) }
    }
  }
}

async function versionsOf(
  name: string,
  { store, log, options }: { store: KeyValueStore; log: EventLog; options: ReadOptions | undefined },
): Promise<ProjectionState[]> {
  const live = await liveVersion(store, name, options)
  const found = new Map<number, { topic: string; position?: LogPosition; stuck?: Stuck }>()
  for await (const { key, value } of store.range(prefixRange(utf8(checkpointPrefix(name))), options)) {
    found.set(versionOf(key), readCheckpoint(key, value))
  }
  for await (const { key, value } of stuckRows(store, name, options)) {
    const stuck = readStuck(key, value)
    const checkpoint = found.get(versionOf(key))
    const isCurrent = stuck.cursor === (checkpoint?.position && positionToText(checkpoint.position))
    if (isCurrent && versionOf(key) >= (live ?? 0)) {
      found.set(versionOf(key), { topic: stuck.topic, ...checkpoint, stuck })
    }
  }
  const states: ProjectionState[] = []
  for (const [version, { topic, position, stuck }] of found) {
    const { start, end } = await log.extent(topic, { ...options, allowPartial: true })
    const behind = countBetween(position ?? start, readableEnd(end))
    const error = stuck && { error: stuck.error, errorDetails: stuck.errorDetails }
    states.push({ name, version, isLive: version === live, topic, behind, ...omitted(end), ...error })
  }
  return states
}
