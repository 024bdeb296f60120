import { equalBytes, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore } from './key-value-store.ts'
import { prefixRange } from './prefix-range.ts'
import { restoredKey } from './restore-markers.ts'

/** Starts the key of each session's row, which is attached to the session's lease. */
export const SESSIONS = '+session\0'

/** A session's row holds a JSON string, or `null`. The other rows with that prefix, apart from `restoredKey`, hold neither. */
export const SESSION_FIRST_BYTES: readonly number[] = [...utf8('"n')]

/** Counts the processes that hold a session: those that run workers, or hold a lock or a leadership. */
export async function countSessions(store: KeyValueStore, call: CallOptions): Promise<number> {
  const rows = await Array.fromAsync(store.range(prefixRange(utf8(SESSIONS)), { ...call, valueBytesMax: 1 }))
  return rows.filter(
    ({ key, value }) => SESSION_FIRST_BYTES.includes(value[0]!) && !equalBytes(key, restoredKey),
  ).length
}
