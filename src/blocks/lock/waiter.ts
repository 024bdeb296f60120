import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'

/** Locks and elections use the same wait queues, under separate key prefixes. Keyspace names cannot start with `+`. */
export type Namespace = '+lock' | '+election' | '+outbox\0+election'

/** The stored value of a waiter's row, as JSON. */
export interface WaiterRecord {
  readonly state: 'holds' | 'waits'
  /** The maximum number of concurrent holders. All waiters for a name must agree on it. */
  readonly permits: number
  /** The id of the call. For a lock that is nested in another, it is `outer/inner`. */
  readonly owner: string
  /** `by` names the process, and `since` is when the row was written (Unix ms). Both are for display only. */
  readonly by: string
  readonly since: number
  /**
   * Set only for a remote holder, such as an HTTP client: its fencing token, and the TTL of its row. See
   * `RemoteHolders`.
   */
  readonly token?: number | undefined
  readonly leaseMs?: number | undefined
  /**
   * The id of the waiter's lease, which the releasing holder needs in order to hand over the lock directly. Absent if
   * the waiter does not accept handovers. It stays set after the handover. See `Handovers`.
   */
  readonly lease?: string | undefined
  /**
   * Set only if the previous holder handed over the lock directly: the next waiters in the queue, as far as that holder
   * knew them.
   */
  readonly successors?: readonly Successor[] | undefined
}

/** What a holder needs to grant the lock to a waiter. `id` is the last part of the waiter's key. */
export type Successor = readonly [id: string, version: Version, lease: string, owner: string, by: string]

/** A waiter or holder in a lock's queue. It is stored as one row, attached to the lease of its process. */
export interface Waiter extends WaiterRecord {
  readonly name: string
  readonly key: Uint8Array
  readonly version: Version
}

/** Builds the row key of a holder or waiter, such as `+lock 0x00 name 0x00 id`. */
export const waiterKey = (namespace: Namespace, name: string, id: string): Uint8Array =>
  utf8(`${namespace}\0${name}\0${id}`)

export const queueRange = (namespace: Namespace, name: string): KeyRange =>
  prefixRange(utf8(`${namespace}\0${name}\0`))

export const singleKeyRange = (key: Uint8Array): KeyRange => ({
  from: key,
  to: concatBytes([key, Uint8Array.of(0)]),
})

/** The range of all wait queues in a namespace. */
export const namespaceRange = (namespace: Namespace): KeyRange => prefixRange(utf8(`${namespace}\0`))

export const encodeWaiter = (record: WaiterRecord): Uint8Array => utf8(JSON.stringify(record))

export function decodeWaiter({ key, value, version }: StoredRow): Waiter {
  const [, name = ''] = text(key).split('\0')
  try {
    return { ...(JSON.parse(text(value)) as WaiterRecord), name, key, version }
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is not a valid lock waiter: another program wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}

/** Sorts holders before waiters, and each group by arrival. */
export const inQueueOrder = (waiters: readonly Waiter[]): Waiter[] =>
  waiters.toSorted((left, right) =>
    left.state === right.state ? left.version - right.version : left.state === 'holds' ? -1 : 1,
  )
