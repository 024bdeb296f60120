import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import type { ClaimRequest, ClaimSource, Selection } from './claim.ts'
import type {
  Append,
  CallOptions,
  KeyRange,
  Operation,
  PutOptions,
  RangeComparison,
  RangeOptions,
  ReadOptions,
  SessionOptions,
  Transaction,
  WatchOptions,
  WriteOptions,
} from './key-value-store.ts'
import type { LeaseOptions } from './lease.ts'

// The allowed property names of each argument of `KeyValueStore`; `checkNames` rejects all other names. A property that
// makes a write conditional must not be `undefined`. For any other property, `undefined` is the same as omitting it, so
// that functions can forward their own optional arguments.

const IF_VERSION = 'omit it for an unconditional write, or use `absent` if the key must not exist'
const expiry = { ttlMs: true, lease: true } as const

export const callNames: Names<CallOptions> = { signal: true, timeoutMs: true }
export const sessionNames: Names<SessionOptions> = { session: true, ...callNames }
export const readNames: Names<ReadOptions> = { consistency: true, read: true, ...sessionNames }
export const rangeNames: Names<RangeOptions> = {
  limit: true,
  pageSize: true,
  reverse: true,
  valueBytesMax: true,
  withExpiry: true,
  ...readNames,
}
export const boundNames: Names<KeyRange> = { from: true, to: true }
export const watchNames: Names<WatchOptions> = { from: true, signal: true }
export const leaseNames: Names<LeaseOptions> = { ttlMs: true, ...callNames }
export const writeNames: Names<WriteOptions> = {
  ifVersion: IF_VERSION,
  idempotencyKey: true,
  acknowledge: true,
  replaces: 'pass the entry that get returned, or omit it for a new key',
  ...sessionNames,
}
export const putNames: Names<PutOptions> = { ...expiry, ...writeNames }
/**
 * Error advice for a caller that passes `holding` to a write outside a transaction. That option makes a transaction
 * commit only while a lock is held. Ignoring the option would let the write be applied after the lock was lost.
 */
const HOLDING =
  'only a transaction can be fenced by a lock or leadership; use dure.transact((tx) => tx.put(…), { holding })'
export const notInWrites: Misplaced = {
  holding: HOLDING,
  write: { meant: 'acknowledge' },
  version: { meant: 'ifVersion' },
  ifMatch: { meant: 'ifVersion' },
  idempotency: { meant: 'idempotencyKey' },
}
/**
 * Catches the mistake of passing `cursor` to a watch. Changes, watches and errors expose a `cursor` property, but the
 * option that resumes from it is `from`.
 */
export const notInWatches: Misplaced = { cursor: { meant: 'from' } }

const transactionNames: Names<Transaction> = {
  operations: true,
  comparisons: 'omit it for an unconditional commit',
  ranges: 'omit it for an unconditional commit',
  idempotencyKey: true,
}
const COMPARE = 'compare versions in "comparisons"'
const notInTransactions: Misplaced = {
  holding: HOLDING,
  compare: { meant: 'comparisons' },
  conditions: { meant: 'comparisons' },
  idempotency: { meant: 'idempotencyKey' },
  ifVersion: COMPARE,
  ttlMs: 'set it on each put operation',
  lease: 'set it on each put operation',
}
export const notInCommitOptions: Misplaced = {
  holding: HOLDING,
  ifVersion: COMPARE,
  idempotencyKey: 'set it on the transaction, next to "operations"',
}

/** The fields of a row or a change that was read. They are data, which callers spread into a comparison or an operation. */
const rowNames = { key: true, value: true, version: true, exists: true, cursor: true } as const
const comparisonNames = {
  ...rowNames,
  kind: true,
  siblings: true,
  context: true,
  ttlMs: true,
  isLeased: true,
} as const
const rangeComparisonNames: Names<RangeComparison> = { rows: true, ...boundNames }
const operationNames: Readonly<Record<Operation['kind'], object>> = {
  put: { kind: true, ...rowNames, ...expiry },
  delete: { kind: true, ...rowNames },
  append: { kind: true, key: true, value: true, count: true, ...expiry } satisfies Names<Append>,
}
const notInOperations: Misplaced = {
  ifVersion: 'compare versions in "comparisons" of the commit',
  prefix: { meant: 'key' },
}

/** Checks the names in a transaction that an application has passed. `validateTransactionShape` checks the rest. */
export function checkTransactionNames(transaction: object): void {
  checkNames<object>('a transaction', transaction, transactionNames, notInTransactions)
  const { comparisons, ranges, operations } = transaction as Transaction
  for (const each of listed(comparisons)) checkNames<object>('a comparison', each, comparisonNames)
  for (const each of listed(ranges)) checkNames('a range of the transaction', each, rangeComparisonNames)
  for (const each of listed(operations)) {
    const names = operationNames[each?.kind]
    if (names !== undefined) checkNames<object>('an operation', each, names, notInOperations)
  }
}

const listed = <Item>(items: readonly Item[] | undefined): readonly Item[] =>
  Array.isArray(items) ? items : []

export const claimNames: Names<ClaimRequest> = {
  selections: true,
  comparisons: 'omit it for an unconditional claim',
  label: true,
  skipMarker: true,
}
export const notInClaims: Misplaced = {
  compare: { meant: 'comparisons' },
  conditions: { meant: 'comparisons' },
  ifVersion: COMPARE,
  ranges: 'a claim compares single keys only; use "comparisons"',
  operations: 'a claim only moves rows; send other operations in a commit',
  idempotencyKey: 'a claim has none; after an unknown outcome, find the moved rows by their label',
  limit: 'set it on each selection',
}
export const selectionNames: Names<Selection> = { sources: true, limit: true }
export const claimSourceNames: Names<ClaimSource> = { prefix: true, from: true, to: true, into: true }
