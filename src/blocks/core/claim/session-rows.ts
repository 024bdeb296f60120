import { text, utf8 } from '../../../foundation/bytes.ts'
import { SESSIONS } from '../../../ports/key-value/count-sessions.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/**
 * Returns the key of a session's fencing row. Every write that acquires a job, lock or leadership for the session is
 * conditional on this row's version.
 */
export const sessionKey = (id: string): Uint8Array => utf8(SESSIONS + id)

/**
 * Encodes a session's fencing row. It holds the lease id, so that the leases of sessions can be distinguished from
 * those that the application created.
 */
export const encodeSessionRow = (lease: Lease): Uint8Array => utf8(JSON.stringify(lease.id))

/** Lists the lease ids of all sessions. It omits a row that holds `null`, which a process of 0.2.0 has left. */
export async function sessionLeaseIds(store: KeyValueStore): Promise<readonly string[]> {
  const ids: string[] = []
  for await (const { value } of store.range(prefixRange(sessionKey('')))) {
    const id = /^"(.+)"$/.exec(text(value))?.[1]
    if (id !== undefined) ids.push(id)
  }
  return ids
}
