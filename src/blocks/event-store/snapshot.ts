import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { stateFromJson, stateToJson } from './state-json.ts'

export interface Snapshot<State> {
  readonly state: State
  /** The number of events that the state includes. */
  readonly length: number
}

/**
 * Earlier releases stored the version as a number, and the state as plain JSON, which may have lost a Set or a NaN.
 * With a string here, each format looks like another version to readers of the other one, so they ignore it.
 */
const storedVersion = (version: number): string => `tagged-${version}`

/** Throws `invalid` for a state that would not be restored exactly, or is too large. */
export function encodeSnapshot<State>(version: number, { state, length }: Snapshot<State>): Uint8Array {
  const bytes = utf8(JSON.stringify({ version: storedVersion(version), state: stateToJson(state), length }))
  if (bytes.length <= limits.valueBytesMax) return bytes
  throw new DureError('invalid', `the state has ${bytes.length} bytes; the limit is ${limits.valueBytesMax}`)
}

/** Returns undefined for a snapshot of another version. Throws for a malformed row. */
export function decodeSnapshot<State>(
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  version: number,
): Snapshot<State> | undefined {
  const found = parseRow<Snapshot<unknown> & { readonly version: unknown }>(
    key,
    value,
    (row) => Number.isSafeInteger(row.length) && row.length > 0,
  )
  if (found.version !== storedVersion(version)) return undefined
  return { state: stateFromJson(found.state) as State, length: found.length }
}

/** Whether one commit has room for the snapshot in addition to these operations. */
export function fitsInCommit(snapshot: Operation, others: readonly Operation[]): boolean {
  let sizeBytes = 0
  for (const operation of [snapshot, ...others]) {
    sizeBytes += operation.key.length + ('value' in operation ? operation.value.length : 0)
  }
  return sizeBytes <= limits.commitBytesMax - RESERVED_BYTES
}

/** Space that is reserved for the row of an idempotency key. */
const RESERVED_BYTES = 4_096
