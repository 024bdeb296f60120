import { DureError } from '../../../foundation/errors.ts'
import type { Expiry, RangeComparison, Transaction } from '../../../ports/key-value/key-value-store.ts'
import { markCommitTooLarge } from '../../../ports/key-value/limits.ts'
import { numberedKey } from '../../../ports/key-value/numbered-key.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { HeldLease } from '../../core/held-lease.ts'
import type { Keys } from '../keys.ts'
import type {
  Compare,
  RequestOperation,
  ResponseOperation,
  TransactionRequest,
} from '../wire/key-value-messages.ts'
import { comparesOf, type Numbering, putsOf, readsOf } from './sequences.ts'

/**
 * The default of etcd's `--max-txn-ops`: the maximum number of comparisons, and of operations in each branch, of one
 * transaction. Nested transactions count towards the same limit.
 */
const OPERATIONS_MAX = 128

/**
 * A Dure transaction translated to etcd comparisons and operations. It does not yet include the comparison and the put
 * that keep a resent transaction from being applied twice.
 */
export interface Plan {
  readonly transaction: Transaction
  readonly compares: readonly Compare[]
  readonly operations: readonly RequestOperation[]
  /**
   * The reads that etcd runs if a comparison fails: the compared keys, for their versions, and then the counter of each
   * sequence that the transaction appends to.
   */
  readonly reads: readonly RequestOperation[]
  readonly numbering: Numbering
}

/**
 * Translates a Dure transaction to etcd comparisons and operations. `ttlLease` returns the lease id for a TTL. If
 * `existed` is true, each put also reports whether its key already existed.
 */
export function planOf(
  transaction: Transaction,
  keys: Keys,
  ttlLease: (ttlMs: number) => number,
  existed: boolean,
  numbering: Numbering,
): Plan {
  const { comparisons = [], ranges = [], operations } = transaction
  const compares: Compare[] = []
  const reads: RequestOperation[] = []
  for (const { key, version } of comparisons) {
    const outer = keys.toEtcdKey(key)
    compares.push({ target: 'mod-revision', key: outer, equals: version })
    reads.push({ kind: 'range', key: outer, keysOnly: true })
  }
  for (const range of ranges) compares.push(...comparesOfRange(range, keys))
  compares.push(...comparesOf(numbering))
  if (compares.length > OPERATIONS_MAX) {
    const message = `the commit compares ${compares.length} keys and ranges, each row of a range included: etcd allows ${OPERATIONS_MAX}`
    throw markCommitTooLarge(new DureError('unsupported', message))
  }
  const planned = operations.map((operation, i) => {
    const key = keys.toEtcdKey(
      operation.kind === 'append' ? numberedKey(operation.key, numbering.numbers[i]!) : operation.key,
    )
    if (operation.kind === 'delete') return { kind: operation.kind, key }
    const lease = leaseOf(operation, ttlLease)
    const previous = existed && operation.kind === 'put'
    return { kind: 'put' as const, key, value: operation.value, lease, previous }
  })
  return {
    transaction,
    compares,
    numbering,
    reads: [...reads, ...readsOf(numbering)],
    operations: [...planned, ...putsOf(numbering)],
  }
}

/**
 * Builds the etcd comparisons that prove a range unchanged: each row that was read still has its version, and no key in
 * the range is newer than the newest of those rows.
 */
function comparesOfRange({ from, to, rows }: RangeComparison, keys: Keys): Compare[] {
  const compares = rows.map(({ key, version }): Compare => {
    return { target: 'mod-revision', key: keys.toEtcdKey(key), equals: version }
  })
  const atMost = rows.reduce((newest, { version }) => Math.max(newest, version), 0)
  const whole = keys.toEtcdRange(from, to)
  for (const part of whole === undefined ? [] : keys.withoutReserved(whole)) {
    compares.push({ target: 'newest', key: part.from, rangeEnd: part.end, atMost })
  }
  return compares
}

function leaseOf({ ttlMs, lease }: Expiry, ttlLease: (ttlMs: number) => number): number {
  if (ttlMs !== undefined) return ttlLease(ttlMs)
  if (lease === undefined) return 0
  const { signal, engineId } = lease as HeldLease
  if (signal.aborted) {
    throw new DureError('lease-lost', 'the lease of a put is lost: acquire a new lease and retry', {
      cause: signal.reason,
    })
  }
  return engineId
}

/**
 * Whether the transaction stays within etcd's operation limit once the deduplication guard is added. The guard is one
 * comparison and one put, which keep a retry from being applied twice.
 */
export const fitsGuard = (plan: Plan): boolean => {
  const compares = plan.compares.length + 1
  if (compares > OPERATIONS_MAX) return false
  if (plan.operations.length < OPERATIONS_MAX) return true
  return compares + OPERATIONS_MAX / 2 <= OPERATIONS_MAX
}

/** Whether etcd's limits leave room for one more comparison, and for one more read if a comparison fails. */
export function hasRoomToCompare({ compares, success, failure }: TransactionRequest): boolean {
  const nested = success.some(({ kind }) => kind === 'transaction') ? OPERATIONS_MAX / 2 : 0
  return Math.max(compares.length, failure.length) + nested < OPERATIONS_MAX
}

/**
 * Returns the plan's operations followed by `guard`, the put that records the write for deduplication. If that would
 * exceed etcd's operation limit, the plan's operations are nested in sub-transactions.
 */
export function withGuard(plan: Plan, guard: RequestOperation): RequestOperation[] {
  const { operations } = plan
  if (operations.length < OPERATIONS_MAX) return [...operations, guard]
  const half = OPERATIONS_MAX / 2
  const nested: RequestOperation[] = []
  for (let from = 0; from < operations.length; from += half) {
    const part = operations.slice(from, from + half)
    nested.push({ kind: 'transaction', compares: [], success: part, failure: [] })
  }
  return [...nested, guard]
}

/** For each operation, whether its key was there before. */
export function existedOf(responses: readonly ResponseOperation[], count: number): boolean[] {
  const existed: boolean[] = []
  for (const response of responses) {
    if (response.kind === 'put') existed.push(response.existed)
    else if (response.kind === 'delete') existed.push(response.deleted > 0)
    else if (response.kind === 'transaction') existed.push(...existedOf(response.responses, count))
  }
  return existed.slice(0, count)
}

/**
 * Extracts the current version of each compared key, in order, from the reads that etcd ran because a comparison
 * failed.
 */
export const foundOf = (responses: readonly ResponseOperation[]): Version[] =>
  responses.map(
    (response) => (response.kind === 'range' ? (response.pairs[0]?.modRevision ?? 0) : 0) as Version,
  )
