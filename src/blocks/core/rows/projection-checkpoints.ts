import { text, utf8 } from '../../../foundation/bytes.ts'
import { PROJECTION_CHECKPOINTS } from '../../../ports/access/block-permissions.ts'
import type { EventPlace, LogPosition } from '../../../ports/event-log/event-log.ts'
import { earlier, isAtLeast } from '../../../ports/event-log/position.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { parseRow } from './parse-row.ts'

export const PROJECTIONS = '+projection\0'

/** The position in the source topic up to which one version of a projection has applied events. */
export interface StoredCheckpoint {
  readonly topic: string
  readonly position: LogPosition
  /** The position at which the version started. Earlier releases store neither this nor `last`. */
  readonly origin?: LogPosition | undefined
  /** The last applied event, by which the log is recognized. */
  readonly last?: (EventPlace & { readonly id: string; readonly timeMs?: number | undefined }) | undefined
}

/** The range of a projection's metadata rows, for all its versions. */
export const projectionRange = (projection: string): KeyRange =>
  prefixRange(utf8(`${PROJECTIONS}${projection}\0`))

export const checkpointPrefix = (projection: string): string => `${PROJECTIONS}${projection}\0checkpoint\0`

export const checkpointKey = (projection: string, version: number): Uint8Array =>
  utf8(`${checkpointPrefix(projection)}${version}`)

/**
 * Parses the projection version from the key of a checkpoint row, or of a row that records why the projection is stuck.
 */
export const versionOf = (key: Uint8Array): number => Number(text(key).split('\0').at(-1))

export const encodeCheckpoint = (checkpoint: StoredCheckpoint): Uint8Array => utf8(JSON.stringify(checkpoint))

export const readCheckpoint = (key: Uint8Array, value: Uint8Array): StoredCheckpoint =>
  parseRow<StoredCheckpoint>(key, value, ({ position }) => position.every(Number.isSafeInteger))

export const liveKey = (projection: string): Uint8Array => utf8(`${PROJECTIONS}${projection}\0live`)

/** Returns the live version, which is the one that readers see. */
export async function liveVersion(
  store: KeyValueStore,
  projection: string,
  options?: ReadOptions,
): Promise<number | undefined> {
  const key = liveKey(projection)
  const { value } = await store.get(key, options)
  return value === undefined ? undefined : parseRow<number>(key, value, Number.isSafeInteger)
}

/** A copy of the checkpoint of an SQL projection, for retention. It may lag behind the original. */
export const sqlCheckpointKey = (projection: string, version: number | ''): Uint8Array =>
  utf8(`${PROJECTIONS}${projection}\0sql-checkpoint\0${version}`)

/** A random id by which an SQL projection recognizes this store. */
export const storeIdKey = (projection: string): Uint8Array => utf8(`${PROJECTIONS}${projection}\0store-id`)

/**
 * Returns the position before which every projection of a topic has applied all events, capped at `end`. A projection
 * that is behind the `start` of the log cannot continue, so it retains nothing.
 */
export async function appliedByAllProjections(
  store: KeyValueStore,
  topic: string,
  { start = [], end }: { readonly start?: LogPosition | undefined; readonly end: LogPosition },
): Promise<LogPosition> {
  let before = end
  for await (const { position } of checkpointsOf(store, topic))
    if (isAtLeast(position, start)) before = earlier(before, position)
  return before
}

/** Yields the checkpoints of all projections of a topic, for each of their versions. */
export async function* checkpointsOf(store: KeyValueStore, topic: string): AsyncGenerator<StoredCheckpoint> {
  for await (const { key, value } of store.range(PROJECTION_CHECKPOINTS)) {
    const kind = text(key).split('\0')[2]
    // A malformed checkpoint that does not mention this topic must not stop its retention.
    if (!kind?.endsWith('checkpoint') || !text(value).includes(topic)) continue
    const checkpoint = readCheckpoint(key, value)
    if (checkpoint.topic === topic) yield checkpoint
  }
}
