import { text, utf8 } from '../../foundation/bytes.ts'
import type { LogPosition } from '../../ports/event-log/event-log.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { parseRow } from '../core/rows/parse-row.ts'

export const PROJECTIONS = '+projection\0'

/** The position in the source topic up to which one version of a projection has applied events. */
interface StoredCheckpoint {
  readonly topic: string
  readonly position: LogPosition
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
