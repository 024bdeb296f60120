import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/**
 * Returns the key of a session's fencing row. Every write that acquires a job, lock or leadership for the session is
 * conditional on this row's version.
 */
export const sessionKey = (id: string): Uint8Array => utf8(`+session\0${id}`)

/**
 * Encodes a session's fencing row. It holds the lease id, so that the leases of sessions can be distinguished from
 * those that the application created.
 */
export const encodeSessionRow = (lease: Lease): Uint8Array => utf8(JSON.stringify(lease.id))

/** Lists the lease ids of all sessions. It omits sessions of older Dure versions, whose rows hold `null`. */
export async function sessionLeaseIds(store: KeyValueStore): Promise<readonly string[]> {
  const ids: string[] = []
  for await (const { value } of store.range(prefixRange(sessionKey('')))) {
    const id = /^"(.+)"$/.exec(text(value))?.[1]
    if (id !== undefined) ids.push(id)
  }
  return ids
}

/** Ends the id of a session whose workers obey the limits and the pause of single keys, and the pause of a saga. */
export const SESSION_SUFFIX = '-2'

const QUOTE = 0x22

/** Counts the processes of earlier releases that hold a session. Only their rows hold a string, the id of a lease. */
export async function countOlderSessions(store: KeyValueStore, options: ReadOptions): Promise<number> {
  let count = 0
  for await (const { key, value } of store.range(prefixRange(sessionKey('')), {
    ...options,
    valueBytesMax: 1,
  }))
    if (value[0] === QUOTE && !text(key).endsWith(SESSION_SUFFIX)) count++
  return count
}
