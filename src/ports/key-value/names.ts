import type { Misplaced, Names } from '../../foundation/check-names.ts'
import type { ClaimRequest, ClaimSource, Selection } from './claim.ts'
import type {
  Append,
  CallOptions,
  Comparison,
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
  replaces: 'omit it to replace all siblings',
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

export const transactionNames: Names<Transaction> = {
  operations: true,
  comparisons: 'omit it for an unconditional commit',
  ranges: 'omit it for an unconditional commit',
  idempotencyKey: true,
}
const COMPARE = 'compare versions in "comparisons"'
export const notInTransactions: Misplaced = {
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

export const comparisonNames: Names<Comparison> = { key: true, version: true }
export const rangeComparisonNames: Names<RangeComparison> = { rows: true, ...boundNames }
/**
 * The properties allowed in a put operation. They include `version`, so that callers can spread a row that they have
 * read into the operation.
 */
export const putOperationNames: Names<Extract<Operation, { kind: 'put' }>> & { readonly version: true } = {
  kind: true,
  key: true,
  value: true,
  version: true,
  ...expiry,
}
export const deleteOperationNames: Names<Extract<Operation, { kind: 'delete' }>> = { kind: true, key: true }
export const appendOperationNames: Names<Append> = {
  kind: true,
  key: true,
  value: true,
  count: true,
  ...expiry,
}
export const notInOperations: Misplaced = {
  ifVersion: 'compare versions in "comparisons" of the commit',
  prefix: { meant: 'key' },
}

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
