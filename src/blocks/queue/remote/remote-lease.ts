import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'

/**
 * The options of a remote worker. They are stored in the session row of its claim, because any process may have to apply
 * them. That row is JSON, so the field names are fixed.
 */
export interface RemoteLease {
  readonly leaseMs: number
  readonly attempts: number
  readonly backoffMs?: number | undefined
}

export interface StoredLease extends RemoteLease {
  /** The time of the handover, in milliseconds since 1970. */
  readonly claimedAt: number
}

/** The first part of the label of a `run` row that a remote worker holds. */
export const REMOTE_WORKER = 'remote'

/** Creates or renews the lease. The claims that name this session row are valid until it expires. */
export const putLease = (
  key: Uint8Array,
  { leaseMs, attempts, backoffMs, claimedAt }: StoredLease,
): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify({ leaseMs, attempts, backoffMs, claimedAt })),
  ttlMs: leaseMs,
})

export const decodeLease = (value: Uint8Array): StoredLease => JSON.parse(text(value)) as StoredLease
