import { text, utf8 } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'

/**
 * The options of a remote worker. They are stored in its lease row, because any process may handle the worker's next
 * request. The row is JSON, so the field names must not change.
 */
export interface RemoteLease {
  readonly leaseMs: number
  readonly attempts?: number | undefined
  readonly backoffMs?: number | undefined
  readonly retryForMs?: number | undefined
  readonly crashes?: number | undefined
}

export interface StoredLease extends RemoteLease {
  /** When the jobs were handed to the remote worker, in milliseconds since 1970. */
  readonly claimedAt: number
}

/** The worker name that is stored with a claimed job when its holder is a remote worker. */
export const REMOTE_WORKER = 'remote'

/**
 * Creates or renews a remote worker's lease, which is a session row with a TTL. The job claims that name this row are
 * valid until it expires.
 */
export const putLease = (key: Uint8Array, lease: StoredLease): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(lease)),
  ttlMs: lease.leaseMs,
})

export const decodeLease = (value: Uint8Array): StoredLease => JSON.parse(text(value)) as StoredLease
