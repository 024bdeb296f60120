import { DureError } from '../../foundation/errors.ts'
import { JSON_DEPTH_MAX } from '../../foundation/json/json-depth.ts'
import { described } from '../../foundation/text/described.ts'
import { NUMBER_DIGITS } from './numbered-key.ts'

/** The limits that every engine enforces. A program that stays within them is portable between engines. */
export const limits = {
  keyBytesMax: 1_024,
  valueBytesMax: 1 << 20,
  /** Maximum nesting depth of arrays and objects in a JSON value. */
  valueDepthMax: JSON_DEPTH_MAX,
  /**
   * Maximum number of operations in one commit. The same limit applies separately to a commit's comparisons, to its
   * ranges, and to the keys of one `getMany`.
   */
  commitOperationsMax: 128,
  /** Maximum size of the key of an append. It leaves room for the 16-digit sequence number that is added to the key. */
  appendKeyBytesMax: 1_024 - NUMBER_DIGITS,
  /** Maximum number of sequence numbers that one append can take. */
  appendCountMax: 1_000_000,
  /** Maximum total rows in the range comparisons of one commit. An engine may accept fewer (etcd: about 100). */
  comparedRowsMax: 1_000,
  /** Maximum total size of the keys and values in one commit. */
  commitBytesMax: 2 << 20,
  /** Maximum number of rows that one `claim` moves. */
  claimRowsMax: 1_000,
  /** A `claim` stops selecting rows once the values of the selected rows total this many bytes. */
  claimBytesMax: 512 << 10,
  /** Maximum size of the label of a `claim`, and of its `skipMarker`. */
  claimLabelBytesMax: 256,
  /**
   * Maximum number of comparisons in one `claim`. It is half of what a commit allows, because an emulated `claim` also
   * needs a comparison for each row that it moves.
   */
  claimComparisonsMax: 64,
  idempotencyKeyCharactersMax: 128,
  /** Bounds on the time to live of leases and values. */
  ttlMsMin: 100,
  ttlMsMax: 365 * 24 * 60 * 60_000,
  /** Maximum number of keys attached to one lease. Releasing the lease deletes all of them in one step. */
  leaseKeysMax: 4_096,
} as const

export function checkKeySize(sizeBytes: number): void {
  if (sizeBytes === 0) refuseArgument('the key is empty', `keys have 1 to ${limits.keyBytesMax} bytes`)
  if (sizeBytes > limits.keyBytesMax) {
    refuseArgument(`the key has ${sizeBytes} bytes`, `keys have 1 to ${limits.keyBytesMax} bytes`)
  }
}

export function checkAppend(keyBytes: number, count: number): void {
  checkKeySize(keyBytes)
  if (keyBytes > limits.appendKeyBytesMax) {
    const advice = `at most ${limits.appendKeyBytesMax} are allowed, because the sequence number is appended to it`
    refuseArgument(`the key of an append has ${keyBytes} bytes`, advice)
  }
  if (!Number.isSafeInteger(count) || count < 1 || count > limits.appendCountMax) {
    const advice = `use a whole number from 1 to ${limits.appendCountMax}`
    refuseArgument(`the count of an append is ${described(count)}`, advice)
  }
}

export function checkValueSize(sizeBytes: number): void {
  if (sizeBytes > limits.valueBytesMax) {
    const advice = `at most ${limits.valueBytesMax} are allowed; split it across several keys`
    refuseArgument(`the value has ${sizeBytes} bytes`, advice)
  }
}

export function checkCommitSize(sizeBytes: number): void {
  if (sizeBytes > limits.commitBytesMax) {
    const advice = `at most ${limits.commitBytesMax} are allowed; split it into several commits`
    refuseCommitSize(`the keys and values of the commit have ${sizeBytes} bytes`, advice)
  }
}

export function checkCount(what: 'comparisons' | 'operations' | 'ranges', count: number): void {
  if (count > limits.commitOperationsMax) {
    const advice = `at most ${limits.commitOperationsMax} are allowed; split it into several commits`
    refuseCommitSize(`the commit has ${count} ${what}`, advice)
  }
}

export function checkKeyCount(count: number): void {
  if (count > limits.commitOperationsMax) {
    const advice = `at most ${limits.commitOperationsMax} are allowed; read a range, or split the keys across several calls`
    refuseArgument(`${count} keys were requested in one read`, advice)
  }
}

export function checkTtl(ttlMs: number): void {
  if (!Number.isSafeInteger(ttlMs) || ttlMs < limits.ttlMsMin || ttlMs > limits.ttlMsMax) {
    const advice = `use a whole number of milliseconds from ${limits.ttlMsMin} to ${limits.ttlMsMax}`
    refuseArgument(`ttlMs is ${described(ttlMs)}`, advice)
  }
}

export function checkComparedRows(count: number): void {
  if (count > limits.comparedRowsMax) {
    const advice = `at most ${limits.comparedRowsMax} are allowed; instead, compare one key that every writer of the range updates`
    refuseCommitSize(`the ranges that the commit compares have ${count} rows`, advice)
  }
}

/**
 * Throws `invalid` if an idempotency key is not valid. The empty string is accepted, and means that the request has
 * none.
 */
export function checkIdempotencyKey(key: string): void {
  if (key.length > limits.idempotencyKeyCharactersMax) {
    const advice = `at most ${limits.idempotencyKeyCharactersMax} are allowed`
    refuseArgument(`the idempotency key has ${key.length} characters`, advice)
  }
  if (!key.isWellFormed())
    refuseArgument('the idempotency key contains an unpaired surrogate', 'use well-formed Unicode')
}

/** An operation's key, as a slice of a buffer. */
interface KeySlice {
  readonly source: Uint8Array
  readonly start: number
  readonly end: number
  readonly isAppend: boolean
}

/**
 * Rejects a commit that could write the same key twice. Keys are compared pairwise only when a hash repeats or the
 * commit contains an append. Comparisons start at the last byte, because the keys of one commit tend to share a prefix.
 */
export class DistinctKeys {
  readonly #slices: KeySlice[] = []
  readonly #hashes: number[] = []
  #hasAppend = false

  /** Adds the key `source[start..end)`. Throws `invalid` if it conflicts with an earlier key. */
  add(source: Uint8Array, start: number, end: number, isAppend = false): void {
    let hash = 0
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + source[i]!) & 0x3fff_ffff
    const slice = { source, start, end, isAppend }
    this.#hasAppend ||= isAppend
    if (this.#hasAppend || this.#hashes.includes(hash)) this.#compare(slice)
    this.#slices.push(slice)
    this.#hashes.push(hash)
  }

  #compare(slice: KeySlice): void {
    const { start, end, isAppend } = slice
    for (let i = 0; i < this.#slices.length; i++) {
      const other = this.#slices[i]!
      // Two appends never write the same key, because each gets its own sequence number.
      if (isAppend && other.isAppend) continue
      if (isAppend || other.isAppend) {
        if (isAppend ? !isNumbered(other, slice) : !isNumbered(slice, other)) continue
        const found = `operations ${i + 1} and ${this.#slices.length + 1} of the commit may have the same key`
        refuseArgument(found, 'a commit that appends to a sequence must not put or delete its numbered keys')
      }
      if (end - start === other.end - other.start && hasSameSuffix(slice, other, end - start)) {
        const found = `operations ${i + 1} and ${this.#slices.length + 1} of the commit have the same key`
        refuseArgument(found, 'each key may be written once in a commit; keep only the last operation')
      }
    }
  }
}

/** Whether `key`, without its last `skipBytes` bytes, ends with the same `count` bytes as `other`. */
function hasSameSuffix(key: KeySlice, other: KeySlice, count: number, skipBytes = 0): boolean {
  for (let i = 1; i <= count; i++) {
    if (key.source[key.end - skipBytes - i] !== other.source[other.end - i]) return false
  }
  return true
}

/** Whether `key` is `sequence` followed by a sequence number, and so could be written by an append to `sequence`. */
function isNumbered(key: KeySlice, sequence: KeySlice): boolean {
  const { source, start, end } = key
  const sequenceBytes = sequence.end - sequence.start
  if (end - start !== sequenceBytes + NUMBER_DIGITS) return false
  for (let i = end - NUMBER_DIGITS; i < end; i++) if (source[i]! < 0x30 || source[i]! > 0x39) return false
  return hasSameSuffix(key, sequence, sequenceBytes, NUMBER_DIGITS)
}

/**
 * Throws `invalid` with the message `found: advice`. `found` describes the bad argument, and `advice` how to fix it.
 */
export function refuseArgument(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}

const sizeErrors = new WeakSet<object>()

/** Like `refuseArgument`, for a commit that would be accepted if it had less in it. */
export function refuseCommitSize(found: string, advice: string): never {
  throw markCommitTooLarge(new DureError('invalid', `${found}: ${advice}`))
}

/** Makes `isCommitTooLarge` recognize the error. Engines use it for their own, lower limits. */
export function markCommitTooLarge(error: DureError): DureError {
  sizeErrors.add(error)
  return error
}

export const isCommitTooLarge = (error: unknown): boolean =>
  error instanceof DureError && sizeErrors.has(error)
