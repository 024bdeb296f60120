import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyRange, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { storedKey } from '../queue/keys/long-keys.ts'

const KEY_CHARACTERS_MAX = 256
/** With its hash, a long key is stored with more than `KEY_CHARACTERS_MAX` characters, so it equals no short key. */
const KEPT_CHARACTERS = 200
const HASH_DIGITS = 8
/** A value row starts with the time of its write. */
export const HEADER_BYTES = 8
/** In place of the time, it announces a line of JSON. */
const HAS_METADATA = Number.NEGATIVE_INFINITY
const NEWLINE = 10

export type RowKind = 'value' | 'claim' | 'size' | 'tag'

/** A tag, and the token that its row had before a value was computed. */
export type Stamp = readonly [tag: string, token: string]

export interface Entry {
  readonly writtenAtMs: number
  readonly bytes: Uint8Array
  readonly ttlMs?: number | undefined
  readonly stamps?: readonly Stamp[] | undefined
}

export interface Claim {
  readonly token: string
  readonly stamps?: readonly Stamp[] | undefined
}

export interface SizeRow {
  readonly key: string
  readonly sizeBytes: number
  readonly version: number
  /** The hash of the key, as a fraction of the hash space. */
  readonly position: number
}

/** Validates a key or a tag, and returns the form in which it is stored. */
export function storedName(what: 'key' | 'tag', name: string): string {
  if (typeof name !== 'string' || name === '' || !name.isWellFormed())
    refuseArgument(`the cache ${what} is ${described(name)}`, 'use a well-formed string that is not empty')
  if (name.length <= KEY_CHARACTERS_MAX) return name
  return name.slice(0, KEPT_CHARACTERS).toWellFormed() + storedKey(name, KEY_CHARACTERS_MAX)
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

const metadataOf = ({ writtenAtMs, ttlMs, stamps }: Entry): Uint8Array | undefined =>
  ttlMs === undefined && stamps === undefined
    ? undefined
    : utf8(`${JSON.stringify({ writtenAtMs, ttlMs, stamps })}\n`)

/** What an entry counts toward `sizeBytesMax`. */
export const sizeOf = (key: string, entry: Entry): number =>
  utf8(key).length + (metadataOf(entry)?.length ?? 0) + entry.bytes.length

export function putEntry(cache: string, key: string, entry: Entry, ttlMs: number): Operation[] {
  const metadata = metadataOf(entry)
  const value = concatBytes([new Uint8Array(HEADER_BYTES), ...(metadata ? [metadata] : []), entry.bytes])
  new DataView(value.buffer, value.byteOffset).setFloat64(0, metadata ? HAS_METADATA : entry.writtenAtMs)
  return [
    { kind: 'put', key: rowKey(cache, 'value', key), value, ttlMs },
    { kind: 'put', key: sizeKey(cache, key), value: utf8(`${sizeOf(key, entry)}`), ttlMs },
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
  if (writtenAtMs !== HAS_METADATA) return { writtenAtMs, bytes: value.subarray(HEADER_BYTES) }
  const end = value.indexOf(NEWLINE, HEADER_BYTES)
  if (end === -1) return undefined
  return { ...JSON.parse(text(value.subarray(HEADER_BYTES, end))), bytes: value.subarray(end + 1) }
}

export const encodeClaim = ({ token, stamps }: Claim): Uint8Array =>
  utf8(stamps === undefined ? token : `${token}\n${JSON.stringify(stamps)}`)

export function decodeClaim(value: Uint8Array): Claim {
  const [token, stamps] = text(value).split('\n')
  return { token: token!, stamps: stamps === undefined ? undefined : JSON.parse(stamps) }
}

export function decodeSizeRow(cache: string, { key, value, version }: StoredRow): SizeRow {
  const rest = text(key).slice(rowName(cache, 'size', '').length)
  const position = Number.parseInt(rest.slice(0, HASH_DIGITS), 16) / 16 ** HASH_DIGITS
  return { key: rest.slice(HASH_DIGITS), sizeBytes: Number(text(value)), version, position }
}
