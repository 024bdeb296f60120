import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { JSON_DEPTH_MAX } from '../../foundation/json-depth.ts'
import { NUMBER_DIGITS } from './numbered-key.ts'

/** What every engine accepts, and where it refuses. Part of the port: a program that keeps to them runs everywhere. */
export const limits = {
  keyBytesMax: 1_024,
  valueBytesMax: 1 << 20,
  /** Levels of arrays and objects in a JSON value. */
  valueDepthMax: JSON_DEPTH_MAX,
  commitOperationsMax: 128,
  /** Of the name of a sequence that is appended to: its rows have keys of 16 bytes more. */
  appendKeyBytesMax: 1_024 - NUMBER_DIGITS,
  /** Numbers that one append takes. */
  appendCountMax: 1_000_000,
  /** In all ranges that one commit compares. An engine may accept fewer: etcd about 100. */
  comparedRowsMax: 1_000,
  /** Keys and values of one commit together. */
  commitBytesMax: 2 << 20,
  idempotencyKeyCharactersMax: 128,
  /** Of leases and of values. */
  ttlMsMin: 100,
  ttlMsMax: 365 * 24 * 60 * 60_000,
  /** Keys that one lease may hold at a time: all of them go in one step when it is released. */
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
    const advice = `at most ${limits.appendKeyBytesMax} are accepted, as the number is added to it`
    refuseArgument(`the key of an append has ${keyBytes} bytes`, advice)
  }
  if (!Number.isSafeInteger(count) || count < 1 || count > limits.appendCountMax) {
    const advice = `use a whole number from 1 to ${limits.appendCountMax}`
    refuseArgument(`the count of an append is ${described(count)}`, advice)
  }
}

export function checkValueSize(sizeBytes: number): void {
  if (sizeBytes > limits.valueBytesMax) {
    const advice = `at most ${limits.valueBytesMax} are accepted; split it over several keys`
    refuseArgument(`the value has ${sizeBytes} bytes`, advice)
  }
}

export function checkCommitSize(sizeBytes: number): void {
  if (sizeBytes > limits.commitBytesMax) {
    const advice = `at most ${limits.commitBytesMax} are accepted; split it into several commits`
    refuseArgument(`the keys and values of the commit have ${sizeBytes} bytes`, advice)
  }
}

export function checkCount(what: 'comparisons' | 'operations' | 'ranges', count: number): void {
  if (count > limits.commitOperationsMax) {
    const advice = `at most ${limits.commitOperationsMax} are accepted; split it into several commits`
    refuseArgument(`the commit has ${count} ${what}`, advice)
  }
}

export function checkKeyCount(count: number): void {
  if (count > limits.commitOperationsMax) {
    const advice = `at most ${limits.commitOperationsMax} are read at one moment; read a range, or ask several times`
    refuseArgument(`asked for ${count} keys at once`, advice)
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
    const advice = `at most ${limits.comparedRowsMax} are accepted; compare a key that every writer of the range changes`
    refuseArgument(`the ranges that the commit compares have ${count} rows`, advice)
  }
}

/** The empty key stands for none. */
export function checkIdempotencyKey(key: string): void {
  if (key.length > limits.idempotencyKeyCharactersMax) {
    const advice = `at most ${limits.idempotencyKeyCharactersMax} are accepted`
    refuseArgument(`the idempotency key has ${key.length} characters`, advice)
  }
  if (!key.isWellFormed())
    refuseArgument('the idempotency key holds half a surrogate pair', 'use well-formed Unicode')
}

/** The key of an operation: where it stands in some bytes, and whether it is that of an append. */
interface Place {
  readonly source: Uint8Array
  readonly start: number
  readonly end: number
  readonly isAppend: boolean
}

/**
 * Refuses a key that may come twice among the operations of a commit. Pairs are compared when a hash comes again, or beside an append;
 * from the last byte, because keys of one commit tend to begin alike.
 */
export class DistinctKeys {
  readonly #places: Place[] = []
  readonly #hashes: number[] = []
  #hasAppend = false

  /** The key that stands in `source` from `start` to before `end`. */
  add(source: Uint8Array, start: number, end: number, isAppend = false): void {
    let hash = 0
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + source[i]!) & 0x3fff_ffff
    const place = { source, start, end, isAppend }
    this.#hasAppend ||= isAppend
    if (this.#hasAppend || this.#hashes.includes(hash)) this.#compare(place)
    this.#places.push(place)
    this.#hashes.push(hash)
  }

  #compare(place: Place): void {
    const { start, end, isAppend } = place
    for (let i = 0; i < this.#places.length; i++) {
      const other = this.#places[i]!
      // Each append has a number of its own.
      if (isAppend && other.isAppend) continue
      if (isAppend || other.isAppend) {
        if (isAppend ? !isNumbered(other, place) : !isNumbered(place, other)) continue
        const found = `operations ${i + 1} and ${this.#places.length + 1} of the commit may have the same key`
        refuseArgument(found, 'keys of numbers are written by appends alone in a commit that appends')
      }
      if (end - start === other.end - other.start && endsAlike(place, other, end - start)) {
        const found = `operations ${i + 1} and ${this.#places.length + 1} of the commit have the same key`
        refuseArgument(found, 'each key may be written once in a commit; keep the last of them')
      }
    }
  }
}

/** Whether the last `count` bytes of a key are those of another one, of which so many were left away at the end. */
function endsAlike(key: Place, other: Place, count: number, leftAway = 0): boolean {
  for (let i = 1; i <= count; i++) {
    if (key.source[key.end - leftAway - i] !== other.source[other.end - i]) return false
  }
  return true
}

/** Whether the key is one that an append to this sequence may write. */
function isNumbered(key: Place, sequence: Place): boolean {
  const { source, start, end } = key
  const sequenceBytes = sequence.end - sequence.start
  if (end - start !== sequenceBytes + NUMBER_DIGITS) return false
  for (let i = end - NUMBER_DIGITS; i < end; i++) if (source[i]! < 0x30 || source[i]! > 0x39) return false
  return endsAlike(key, sequence, sequenceBytes, NUMBER_DIGITS)
}

/** Ends in `invalid`: what was found, and what to do. */
export function refuseArgument(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}
