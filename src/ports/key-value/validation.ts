import { checkNames, checkOptions } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { COPIES_MAX } from '../cluster/primary-settings.ts'
import type { ClaimRequest, ClaimSource } from './claim.ts'
import type { Cursor } from './cursor.ts'
import { checkDisjointSources } from './disjoint-sources.ts'
import type {
  CallOptions,
  Expiry,
  KeyRange,
  Operation,
  PutOptions,
  RangeOptions,
  ReadOptions,
  SessionOptions,
  Transaction,
  WatchOptions,
  WriteOptions,
} from './key-value-store.ts'
import type { Lease, LeaseOptions } from './lease.ts'
import {
  checkAppend,
  checkCommitSize,
  checkComparedRows,
  checkCount,
  checkIdempotencyKey,
  checkKeyCount,
  checkKeySize,
  checkTtl,
  checkValueSize,
  DistinctKeys,
  limits,
  refuseArgument,
} from './limits.ts'
import { callNames, claimNames, claimSourceNames, notInClaims, selectionNames } from './names.ts'
import { writesOf } from './read-session.ts'

/**
 * Every engine calls the `validate…` functions before it sends a request, so that all engines reject the same arguments
 * with the same message, the code `invalid` and the outcome `failed`. They check the values of options, but not their
 * names: the public call has done that, and may forward options of its own.
 *
 * ```ts
 * validateKey(key)
 * validateValue(value)
 * validateWriteOptions(options)
 * ```
 */
export function validateKey(key: Uint8Array): void {
  checkBytes('the key', key)
  checkKeySize(key.length)
}

export function validateKeys(keys: readonly Uint8Array[]): void {
  if (!Array.isArray(keys)) refuseArgument(`the keys are ${described(keys)}`, 'pass an array of Uint8Arrays')
  checkKeyCount(keys.length)
  for (const key of keys) validateKey(key)
}

export function validateValue(value: Uint8Array): void {
  checkBytes('the value', value)
  checkValueSize(value.length)
}

export function validateCallOptions(options: CallOptions | undefined): void {
  if (options !== undefined) checkCall(options)
}

/** Checks the names and values of the options of a public call that has none of its own. */
export function checkCallOptions(call: string, options: CallOptions | undefined): void {
  checkOptions(call, options, callNames)
  validateCallOptions(options)
}

export function validateReadOptions(options: ReadOptions | undefined): void {
  if (options === undefined) return
  checkCall(options)
  checkRead(options)
}

/**
 * Validates the options of a write. `acknowledges` says whether the engine supports the replication options
 * (`acknowledge` and `replaces`).
 */
export function validateWriteOptions(options: WriteOptions | undefined, acknowledges = false): void {
  if (options === undefined) return
  checkWrite(options)
  checkReplicationOptions(options, acknowledges)
}

/** Validates the options of a put. `isOwn` returns whether a lease was granted by this store. */
export function validatePutOptions(
  options: PutOptions | undefined,
  isOwn: (lease: Lease) => boolean,
  acknowledges = false,
): void {
  if (options === undefined) return
  checkWrite(options)
  checkReplicationOptions(options, acknowledges)
  checkExpiry(options, isOwn)
}

function checkReplicationOptions({ acknowledge, replaces }: WriteOptions, isSupported: boolean): void {
  if (replaces !== undefined && (!isSupported || typeof replaces?.context !== 'string')) {
    refuseArgument(
      isSupported ? '`replaces` has no context' : '`replaces` is set, but this store keeps no siblings',
      'in a keyspace with siblings, pass the entry that get returned, not one from list; in a keyspace with a leader, use ifVersion instead',
    )
  }
  if (acknowledge === undefined) return
  if (!isSupported) {
    throw new DureError(
      'unsupported',
      'this store does not support keyspaces with a primary: omit acknowledge',
    )
  }
  if (!Number.isInteger(acknowledge) || acknowledge < 1 || acknowledge > COPIES_MAX) {
    refuseArgument(`acknowledge is ${described(acknowledge)}`, `use a number from 1 to ${COPIES_MAX}`)
  }
}

export function validateCommitOptions(options: SessionOptions | undefined): void {
  if (options === undefined) return
  checkCall(options)
  writesOf(options.session)
}

export function validateTransaction(transaction: Transaction, isOwn: (lease: Lease) => boolean): void {
  validateTransactionShape(transaction)
  const { comparisons = [], ranges = [] } = transaction
  checkCount('comparisons', comparisons.length)
  checkCount('ranges', ranges.length)
  checkCount('operations', transaction.operations.length)
  let commitBytes = 0
  for (const { key, version } of comparisons) {
    validateKey(key)
    checkVersion(version)
    commitBytes += key.length
  }
  let comparedRows = 0
  for (const { from, to, rows } of ranges) {
    checkBounds({ from, to })
    for (const { version } of rows) checkVersion(version)
    commitBytes += from.length + (to?.length ?? 0)
    comparedRows += rows.length
  }
  checkComparedRows(comparedRows)
  const keys = new DistinctKeys()
  for (const operation of transaction.operations) {
    const { kind, key } = operation
    validateKey(key)
    if (kind === 'append') checkAppend(key.length, operation.count ?? 1)
    keys.add(key, 0, key.length, kind === 'append')
    commitBytes += key.length
    if (kind !== 'delete') {
      validateValue(operation.value)
      commitBytes += operation.value.length
      checkExpiry(operation, isOwn)
    }
  }
  checkCommitSize(commitBytes)
  if (transaction.idempotencyKey !== undefined) checkGivenIdempotencyKey(transaction.idempotencyKey)
}

/**
 * Checks the structure of a transaction, but not its keys and values. Higher-level APIs can therefore call it before
 * they have encoded their keys as bytes.
 */
export function validateTransactionShape(transaction: TransactionShape): void {
  const { comparisons, ranges, operations } = transaction
  checkList('operations', operations, "[{ kind: 'delete', key }]")
  if (comparisons !== undefined) checkList('comparisons', comparisons, '[{ key, version }]')
  if (ranges !== undefined) {
    checkList('ranges', ranges, '[{ from, to, rows: [{ key, version }] }]')
    for (const range of ranges) checkList('rows', range?.rows, '[{ key, version }]')
  }
  let ordinal = 0
  for (const operation of operations) {
    ordinal++
    const kind = operation?.kind
    if (kind !== 'put' && kind !== 'delete' && kind !== 'append') refuseOperation(operation, ordinal)
  }
}

interface TransactionShape {
  readonly comparisons?: readonly object[]
  readonly ranges?: readonly { readonly rows: readonly object[] }[]
  readonly operations: readonly { readonly kind: Operation['kind'] }[]
  readonly idempotencyKey?: string
}

export function validateClaim(request: ClaimRequest, options: CallOptions | undefined): void {
  checkNames('a claim', request, claimNames, notInClaims)
  const { comparisons = [], selections, label, skipMarker } = request
  checkList('comparisons', comparisons, '[{ key, version }]', 'the claim')
  checkClaimLimit(comparisons.length, 'comparisons', limits.claimComparisonsMax)
  for (const comparison of comparisons) {
    validateKey(comparison.key)
    checkVersion(comparison.version)
  }
  checkBytes('the label', label)
  checkClaimLimit(label.length, 'bytes in its label', limits.claimLabelBytesMax)
  if (skipMarker !== undefined) checkSkipMarker(skipMarker)
  checkList('selections', selections, '[{ sources, limit: 10 }]', 'the claim')
  checkClaimLimit(selections.length, 'selections', limits.commitOperationsMax)
  const allSources: ClaimSource[] = []
  let rowsMax = 0
  for (const selection of selections) {
    checkNames('a selection', selection, selectionNames)
    checkPositive('the limit of a selection', selection.limit, true)
    checkList('sources', selection.sources, '[{ prefix, from, into }]', 'a selection')
    rowsMax += selection.limit
    for (const source of selection.sources) allSources.push(source)
  }
  checkClaimLimit(rowsMax, 'rows as the sum of its limits', limits.claimRowsMax)
  checkClaimLimit(allSources.length, 'sources', limits.commitOperationsMax)
  for (const source of allSources) checkSource(source)
  checkDisjointSources(allSources)
  validateCallOptions(options)
}

function checkSkipMarker(marker: Uint8Array): void {
  checkBytes('skipMarker', marker)
  checkClaimLimit(marker.length, 'bytes in its skipMarker', limits.claimLabelBytesMax)
  if (marker.length === 0) refuseArgument('skipMarker is empty', 'omit it to skip no rows')
  if (marker.includes(0x0a)) {
    refuseArgument('skipMarker contains a newline', 'remove it; only the first line of a value is searched')
  }
}

function checkSource(source: ClaimSource): void {
  checkNames('a source', source, claimSourceNames)
  const { prefix, from, to, into } = source
  checkBytes('"prefix" of a source', prefix)
  checkBytes('"into" of a source', into)
  checkClaimLimit(Math.max(prefix.length, into.length), 'bytes in a "prefix" or "into"', limits.keyBytesMax)
  checkBound('from', from, prefix.length)
  if (to !== undefined) checkBound('to', to, prefix.length)
}

function checkClaimLimit(count: number, what: string, countMax: number): void {
  if (count > countMax) refuseArgument(`the claim has ${count} ${what}`, `at most ${countMax} are allowed`)
}

export function validateRange(range: KeyRange, options: RangeOptions | undefined): void {
  checkBounds(range)
  if (options === undefined) return
  checkCall(options)
  checkRead(options)
  checkPositive('limit', options.limit)
  checkPositive('pageSize', options.pageSize)
  const { reverse, valueBytesMax, withExpiry } = options
  if (valueBytesMax !== undefined && !(Number.isSafeInteger(valueBytesMax) && valueBytesMax >= 0)) {
    refuseArgument(`valueBytesMax is ${described(valueBytesMax)}`, 'use a whole number of bytes, 0 or more')
  }
  if (withExpiry !== undefined && typeof withExpiry !== 'boolean') {
    refuseArgument(`withExpiry is ${described(withExpiry)}`, 'use true or false')
  }
  if (reverse !== undefined && typeof reverse !== 'boolean') {
    refuseArgument(`reverse is ${described(reverse)}`, 'use true or false')
  }
}

/** Checks only that `from` is a string. The engine must parse it, and call `refuseCursor` if it is malformed. */
export function validateWatch(range: KeyRange, options: WatchOptions | undefined): void {
  checkBounds(range)
  if (options === undefined) return
  checkSignal(options.signal)
  const { from } = options
  if (from !== undefined && typeof from !== 'string') refuseCursor(from)
}

export function validateLeaseOptions(options: LeaseOptions): void {
  checkCall(options)
  checkTtl(options.ttlMs)
}

export function refuseCursor(cursor: Cursor): never {
  refuseArgument(`the cursor is ${described(cursor)}`, 'pass a cursor returned by `watch` or `cursor()`')
}

/** Unlike other calls, `close` accepts a timeout of 0. */
export function validateCloseOptions(options: { readonly timeoutMs?: number } | undefined): void {
  if (options === undefined) return
  const { timeoutMs } = options
  if (timeoutMs === undefined || (typeof timeoutMs === 'number' && timeoutMs >= 0)) return
  refuseArgument(`timeoutMs is ${described(timeoutMs)}`, 'use a number of milliseconds')
}

function checkCall({ timeoutMs, signal }: CallOptions): void {
  if (timeoutMs !== undefined && !(Number.isFinite(timeoutMs) && timeoutMs > 0)) {
    refuseArgument(`timeoutMs is ${described(timeoutMs)}`, 'use a number of milliseconds above 0')
  }
  checkSignal(signal)
}

function checkWrite(options: WriteOptions): void {
  checkCall(options)
  writesOf(options.session)
  if (options.ifVersion !== undefined) checkVersion(options.ifVersion)
  if (options.idempotencyKey !== undefined) checkGivenIdempotencyKey(options.idempotencyKey)
}

function checkSignal(signal: AbortSignal | undefined): void {
  // `null` means no signal, as it does for `fetch`.
  if (signal === undefined || signal === null || typeof signal.addEventListener === 'function') return
  refuseArgument(`signal is ${described(signal)}`, 'pass the `signal` of an AbortController')
}

function checkRead({ consistency, session, read }: ReadOptions): void {
  validateLevel(consistency)
  writesOf(session)
  checkPositive('read', read)
  if (consistency === 'read-your-writes' && session === undefined) {
    refuseArgument('read-your-writes requires a session', 'pass the same { session } to writes and reads')
  }
}

const levels: readonly unknown[] = [undefined, 'strong', 'eventual', 'causal', 'read-your-writes']

export function validateLevel(consistency: ReadOptions['consistency']): void {
  if (levels.includes(consistency)) return
  refuseArgument(
    `consistency is ${described(consistency)}`,
    "use 'strong', 'causal', 'read-your-writes' or 'eventual'",
  )
}

function checkList(name: string, list: unknown, example: string, owner = 'the transaction'): void {
  if (Array.isArray(list)) return
  refuseArgument(`"${name}" of ${owner} is ${described(list)}`, `pass an array, for example ${example}`)
}

function refuseOperation(operation: unknown, ordinal: number): never {
  const isObject = typeof operation === 'object' && operation !== null
  const found = isObject
    ? `has the kind ${described((operation as { kind?: unknown }).kind)}`
    : 'is not an object'
  refuseArgument(
    `operation ${ordinal} of the transaction ${found}`,
    "use the kind 'put', 'delete' or 'append'",
  )
}

function checkExpiry({ ttlMs, lease }: Expiry, isOwn: (lease: Lease) => boolean): void {
  if (ttlMs !== undefined) checkTtl(ttlMs)
  if (lease === undefined) return
  if (ttlMs !== undefined) refuseArgument('a put has both a ttlMs and a lease', 'use one of them')
  if (!isOwn(lease)) {
    const found = typeof lease === 'object' && lease !== null ? 'from another store' : described(lease)
    refuseArgument(`the lease of a put is ${found}`, 'pass a lease returned by `lease()` of this store')
  }
}

function checkBounds(range: KeyRange): void {
  checkBound('from', range.from)
  if (range.to !== undefined) checkBound('to', range.to)
}

function checkBound(name: 'from' | 'to', bound: Uint8Array, prefixBytes = 0): void {
  checkBytes(`the bound "${name}"`, bound)
  // Allow a bound to be one byte longer than the longest key. To start or end a range just after a key, callers append
  // a zero byte to that key.
  if (prefixBytes + bound.length > limits.keyBytesMax + 1) {
    refuseArgument(
      `the bound "${name}" has ${prefixBytes + bound.length} bytes`,
      `at most ${limits.keyBytesMax + 1} are allowed`,
    )
  }
}

function checkBytes(what: string, bytes: Uint8Array): void {
  if (!(bytes instanceof Uint8Array)) {
    refuseArgument(`${what} is ${described(bytes)}`, 'pass a Uint8Array; encode strings with TextEncoder')
  }
}

function checkVersion(version: number): void {
  if (!Number.isSafeInteger(version) || version < 0) {
    refuseArgument(
      `the version is ${described(version)}`,
      'pass a version returned by a read or write, or `absent`',
    )
  }
}

export function checkGivenIdempotencyKey(key: string): void {
  if (typeof key !== 'string') refuseArgument(`the idempotency key is ${described(key)}`, 'pass a string')
  if (key.length === 0) {
    const advice = `use 1 to ${limits.idempotencyKeyCharactersMax} characters, or omit it`
    refuseArgument('the idempotency key is empty', advice)
  }
  checkIdempotencyKey(key)
}

function checkPositive(name: string, value: number | undefined, isRequired = false): void {
  if (value === undefined ? isRequired : !(Number.isSafeInteger(value) && value > 0)) {
    refuseArgument(`${name} is ${described(value)}`, 'use a whole number above 0')
  }
}
