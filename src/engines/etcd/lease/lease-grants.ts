import { randomBytes } from 'node:crypto'
import type { Call } from '../../core/call.ts'
import { type RequestOptions, RequestRejected, type Rpc } from '../rpc.ts'
import { decodeLeaseResponse, encodeLeaseGrant, encodeLeaseRevoke } from '../wire/control-messages.ts'

export interface Grant {
  readonly id: number
  /** The granted TTL, which is at least the requested one. */
  readonly ttlMs: number
  /** When the grant request was sent. The lease's TTL started no earlier than this. */
  readonly sentAtMs: number
}

/**
 * Returns a random lease id, below 2^48 so that it fits in a number. The id is never 0, because 0 asks etcd to choose
 * an id, and etcd could then not recognize a retried grant.
 */
const randomId = (): number => randomBytes(6).readUIntBE(0, 6) || 1

export const hexOf = (id: number | bigint): string => id.toString(16).padStart(12, '0')

/** Asks etcd for a new lease. The TTL is rounded up to whole seconds, which is etcd's unit. */
export async function grantLease(
  rpc: Rpc,
  call: Call,
  ttlMs: number,
  options?: RequestOptions,
): Promise<Grant> {
  for (;;) {
    const id = randomId()
    const sentAtMs = performance.now()
    try {
      const message = encodeLeaseGrant(id, Math.ceil(ttlMs / 1_000))
      const response = decodeLeaseResponse(
        await rpc.request(call, '/etcdserverpb.Lease/LeaseGrant', message, options),
      )
      return { id, ttlMs: response.ttlSeconds * 1_000, sentAtMs }
    } catch (error) {
      // "Lease already exists" means that the id was taken by an earlier attempt whose response was lost or, very
      // rarely, by another client. Retry with a new id; the unused lease expires.
      if (!(error instanceof RequestRejected) || !/lease already exists/.test(error.message)) throw error
    }
  }
}

/** Revokes a lease, and resolves once its keys are removed. A lease that is already gone is not an error. */
export async function revokeLease(rpc: Rpc, call: Call, id: number, options?: RequestOptions): Promise<void> {
  try {
    await rpc.request(call, '/etcdserverpb.Lease/LeaseRevoke', encodeLeaseRevoke(id), options)
  } catch (error) {
    if (!(error instanceof RequestRejected) || error.code !== 'lease-lost') throw error
  }
}
