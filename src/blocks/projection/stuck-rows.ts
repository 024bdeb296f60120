import { utf8 } from '../../foundation/bytes.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import { positionToText } from '../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { PROJECTIONS, readCheckpoint } from '../core/rows/projection-checkpoints.ts'

/**
 * The stored reason why a version of a projection cannot continue. It is ignored once the checkpoint has advanced, so
 * it need not be deleted after recovery.
 */
export interface Stuck {
  readonly topic: string
  /** The checkpoint at the time of the failure, as a cursor. Absent if there was none. */
  readonly cursor?: string | undefined
  /** When the failure was recorded, in milliseconds since 1970. The rows of earlier releases lack it. */
  readonly atMs?: number | undefined
  readonly error: string
  readonly errorDetails: ErrorDetails
  /** Set if the version cannot start with the options of its leader. */
  readonly refusedWith?: { readonly allowTrimmed: boolean } | undefined
}

/** The `+` puts the row outside the range that the users of topics may read. */
export const stuckKey = (projection: string, version: number | ''): Uint8Array =>
  utf8(`${PROJECTIONS}+${projection}\0stuck\0${version}`)

export const stuckRows = (
  store: KeyValueStore,
  projection: string,
  options?: ReadOptions,
): AsyncIterable<StoredRow> => store.range(prefixRange(stuckKey(projection, '')), options)

export async function recordStuck(
  store: KeyValueStore,
  { name, version, checkpointKey }: { name: string; version: number; checkpointKey: Uint8Array },
  stuck: Omit<Stuck, 'cursor'>,
  ttlMs: number,
): Promise<void> {
  const { value } = await store.get(checkpointKey)
  const cursor = value && positionToText(readCheckpoint(checkpointKey, value).position)
  await store.put(stuckKey(name, version), utf8(JSON.stringify({ ...stuck, cursor })), { ttlMs })
}

export const readStuck = (key: Uint8Array, value: Uint8Array): Stuck =>
  parseRow<Stuck>(key, value, ({ topic, error }) => typeof topic === 'string' && typeof error === 'string')
