import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { AfterError } from '../../core/failure-policy.ts'

/** What a remote consumer reports about a failed attempt. */
export interface RemoteFailure {
  readonly message: string
  readonly stack?: string | undefined
  /** By default the event is retried with backoff until it has no attempts left. */
  readonly action?: AfterError | undefined
  /** Set by a server if the event has reached no consumer. `action` is then a snooze. */
  readonly isUndelivered?: true | undefined
}

/** An event that a remote consumer is handling. The row has everything that another process needs to confirm it. */
export interface OpenDelivery {
  readonly state: 'open'
  readonly leaseMs: number
  /**
   * Set while the event is being forwarded to a consumer whose long poll is connected to another server. That server
   * accepts the event by sending a heartbeat, which clears this flag.
   */
  readonly isForwarded?: true | undefined
  /**
   * The keys and versions of the rows that must be unchanged for an ack to commit. The first is the row that says which
   * member owns the event's slot (virtual partition).
   */
  readonly claim: readonly (readonly [string, Version])[]
  /** The writes that mark the event as done when it is acked, as key-value pairs. A null value deletes the key. */
  readonly confirmation: readonly (readonly [string, string | null])[]
}

/** The stored value of a delivery row, as JSON. */
export type DeliveryRecord =
  OpenDelivery | { readonly state: 'acked' } | { readonly state: 'failed'; readonly failure: RemoteFailure }

export const openDelivery = (
  leaseMs: number,
  { comparisons, operations }: { comparisons: readonly Comparison[]; operations: readonly Operation[] },
): OpenDelivery => ({
  state: 'open',
  leaseMs,
  claim: comparisons.map(({ key, version }) => [text(key), version]),
  confirmation: operations.map((each) => [text(each.key), each.kind === 'delete' ? null : text(each.value)]),
})

export const claimComparisons = ({ claim }: OpenDelivery): Comparison[] =>
  claim.map(([key, version]) => ({ key: utf8(key), version }))

export const confirmOperations = ({ confirmation }: OpenDelivery): Operation[] =>
  confirmation.map(([key, value]) =>
    value === null ? { kind: 'delete', key: utf8(key) } : { kind: 'put', key: utf8(key), value: utf8(value) },
  )

export const putDelivery = (key: Uint8Array, record: DeliveryRecord, ttlMs: number): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(record)),
  ttlMs,
})

export function decodeDelivery<Record = DeliveryRecord>(key: Uint8Array, value: Uint8Array): NoInfer<Record> {
  try {
    return JSON.parse(text(value)) as Record
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is not a valid delivery: another program wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}
