import { text, utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyRange, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'

const KEY_CHARACTERS_MAX = 256
const HASH_DIGITS = 8
/** A value row starts with the time of its write. */
export const HEADER_BYTES = 8

type RowKind = 'value' | 'claim' | 'size'

export interface Entry {
  readonly writtenAtMs: number
  readonly bytes: Uint8Array
}

export interface SizeRow {
  readonly key: string
  readonly sizeBytes: number
  readonly version: number
  /** The hash of the key, as a fraction of the hash space. */
  readonly position: number
}

export function checkCacheKey(key: string): void {
  if (typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX && key.isWellFormed()) return
  refuseArgument(
    `the cache key is ${described(key)}`,
    `use a well-formed string of 1 to ${KEY_CHARACTERS_MAX} characters, such as a hash of the input`,
  )
}

export const rowName = (cache: string, kind: RowKind, key: string): string =>
  `+cache\0${cache}\0${kind}\0${key}`
export const rowKey = (cache: string, kind: RowKind, key: string): Uint8Array =>
  utf8(rowName(cache, kind, key))
export const rowsOf = (cache: string, kind: RowKind): KeyRange => prefixRange(rowKey(cache, kind, ''))

/** A CRC is linear, so it spreads similar keys unevenly. The multiplication mixes all its bits into the leading ones. */
const hashOf = (key: string): number => Math.imul(checksum(utf8(key)), 0x9e37_79b1) >>> 0

const sizeKey = (cache: string, key: string): Uint8Array =>
  rowKey(cache, 'size', hashOf(key).toString(16).padStart(HASH_DIGITS, '0') + key)

/** What an entry counts toward `sizeBytesMax`. */
export const sizeOf = (key: string, bytes: Uint8Array): number => utf8(key).length + bytes.length

export function putEntry(cache: string, key: string, entry: Entry, ttlMs: number): Operation[] {
  const value = new Uint8Array(HEADER_BYTES + entry.bytes.length)
  new DataView(value.buffer).setFloat64(0, entry.writtenAtMs)
  value.set(entry.bytes, HEADER_BYTES)
  return [
    { kind: 'put', key: rowKey(cache, 'value', key), value, ttlMs },
    { kind: 'put', key: sizeKey(cache, key), value: utf8(`${sizeOf(key, entry.bytes)}`), ttlMs },
  ]
}

export const deleteEntry = (cache: string, key: string): Operation[] => [
  { kind: 'delete', key: rowKey(cache, 'value', key) },
  { kind: 'delete', key: sizeKey(cache, key) },
]

/** Fences off the running computation of a key. */
export const deleteClaim = (cache: string, key: string): Operation => ({
  kind: 'delete',
  key: rowKey(cache, 'claim', key),
})

/** A truncated row reads as missing, so the next computation replaces it. */
export function decodeEntry(value: Uint8Array | undefined): Entry | undefined {
  if (value === undefined || value.length < HEADER_BYTES) return undefined
  const writtenAtMs = new DataView(value.buffer, value.byteOffset).getFloat64(0)
  return { writtenAtMs, bytes: value.subarray(HEADER_BYTES) }
}

export function decodeSizeRow(cache: string, { key, value, version }: StoredRow): SizeRow {
  const rest = text(key).slice(rowName(cache, 'size', '').length)
  const position = Number.parseInt(rest.slice(0, HASH_DIGITS), 16) / 16 ** HASH_DIGITS
  return { key: rest.slice(HASH_DIGITS), sizeBytes: Number(text(value)), version, position }
}
