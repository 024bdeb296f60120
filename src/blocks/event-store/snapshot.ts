import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { COMMIT_BYTES_MAX } from '../core/rows/commit-size.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import type { Upcasts } from './event-versions.ts'
import { stateFromJson, stateToJson } from './state-json.ts'

export interface Snapshot<State> {
  readonly state: State
  /** The number of the stream's events that have been applied to the snapshot's state. */
  readonly length: number
}

/**
 * Encodes the application's snapshot version as a string, so that it never matches the numeric versions of earlier releases.
 * Their snapshots are plain JSON, which loses values such as a Set or NaN.
 *
 * The string also names the upcasts, because a new upcast changes the state that the same events produce.
 */
export const storedVersion = (version: number, upcasts: Upcasts = {}): string =>
  [`tagged-${version}`, ...Object.keys(upcasts).sort()].join(' ')

/** Encodes a snapshot. Throws `invalid` for a state that would not be restored exactly, or is too large. */
export function encodeSnapshot<State>(version: string, { state, length }: Snapshot<State>): Uint8Array {
  const bytes = utf8(JSON.stringify({ version, state: stateToJson(state), length }))
  if (bytes.length <= limits.valueBytesMax) return bytes
  throw new DureError('invalid', `the state has ${bytes.length} bytes; the limit is ${limits.valueBytesMax}`)
}

/**
 * Decodes a snapshot. Returns undefined if it has another version than the expected one. Throws for a malformed row.
 */
export function decodeSnapshot<State>(
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  version: string,
): Snapshot<State> | undefined {
  const found = parseRow<Snapshot<unknown> & { readonly version: unknown }>(
    key,
    value,
    (row) => Number.isSafeInteger(row.length) && row.length > 0,
  )
  if (found.version !== version) return undefined
  return { state: stateFromJson(found.state) as State, length: found.length }
}

/** Whether one commit has room for the snapshot in addition to these operations. */
export function fitsInCommit(snapshot: Operation, others: readonly Operation[]): boolean {
  let sizeBytes = 0
  for (const operation of [snapshot, ...others]) {
    sizeBytes += operation.key.length + ('value' in operation ? operation.value.length : 0)
  }
  return sizeBytes <= COMMIT_BYTES_MAX
}
