import { createHash } from 'node:crypto'
import { utf8 } from '../../foundation/bytes.ts'
import type { Comparison, Operation, Transaction } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import type { HeldLease } from '../core/held-lease.ts'

export const base64 = (bytes: Uint8Array): string => bytes.toBase64()

export const encodeComparisons = (comparisons: readonly Comparison[]): unknown[] =>
  comparisons.map(({ key, version }) => [base64(key), version])

/**
 * Encodes a commit as JSON for Dure's SQL functions. If the commit uses a lease that has been lost, throws that lease's
 * abort reason.
 */
export function encodeRequest({
  comparisons = [],
  ranges = [],
  operations,
  idempotencyKey,
}: Transaction): string {
  const request = JSON.stringify({
    compare: encodeComparisons(comparisons),
    ranges: ranges.map(({ from, to, rows }) => [
      base64(from),
      to === undefined ? null : base64(to),
      encodeComparisons(rows),
    ]),
    operations: operations.map(encodeOperation),
  })
  if (idempotencyKey === undefined) return request
  const print = createHash('sha256').update(request).digest('base64')
  return `${request.slice(0, -1)},${JSON.stringify({ ...nameOf(idempotencyKey), print }).slice(1)}`
}

/** Encodes an empty commit that revokes the offer of a queue. */
export const encodeRevocation = (queuePrefix: Uint8Array): string =>
  JSON.stringify({ compare: [], operations: [], revoke: base64(queuePrefix) })

/** Encodes a commit that also requires a row to have a certain value. */
export const encodeIfWritten = (
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  operations: readonly Operation[],
): string =>
  JSON.stringify({
    compare: [],
    written: [base64(key), base64(value)],
    operations: operations.map(encodeOperation),
  })

/**
 * Returns the name under which an idempotency key is stored. A key with NUL or non-ASCII characters is sent in base64,
 * because PostgreSQL's text cannot contain NUL and the database's encoding may lack other characters. `decode` asks the
 * server to store the original key if its encoding allows: see `idempotency_name`.
 */
function nameOf(idempotencyKey: string): { readonly name: string; readonly decode?: true } {
  const encoded = (): string => `base64:${base64(utf8(idempotencyKey))}`
  if (/\0|^base64:/.test(idempotencyKey)) return { name: encoded() }
  return /\P{ASCII}/u.test(idempotencyKey) ? { name: encoded(), decode: true } : { name: idempotencyKey }
}

function encodeOperation(operation: Operation): object {
  const { kind } = operation
  const key = base64(operation.key)
  if (kind === 'delete') return { kind, key }
  return {
    kind,
    key,
    value: base64(operation.value),
    ...(operation.ttlMs !== undefined && { ttl: operation.ttlMs }),
    ...(operation.lease !== undefined && { lease: idOf(operation.lease) }),
    ...(kind === 'append' && { count: operation.count ?? 1 }),
  }
}

/**
 * Returns the id of a lease's row. The cast is safe, because validation has checked that this store granted the lease.
 */
function idOf(lease: Lease): number {
  const { signal, engineId } = lease as HeldLease
  if (signal.aborted) throw signal.reason
  return engineId
}
