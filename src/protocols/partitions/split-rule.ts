import { bytesFrom, compareBytes, IN_HEAP_BYTES_MAX, prefixEnd, text } from '../../foundation/bytes.ts'
import { hashAscii } from '../placement/hash.ts'
import { SLOTS } from '../placement/place-slots.ts'
import { slotOf } from '../placement/placement.ts'

/**
 * The rule that assigns the keys of a keyspace to partitions. It never changes, so a key's routing key (see
 * `routingKey`) is stable.
 */
export interface SplitRule {
  /**
   * - `ring`: by a hash of the key, so that partitions are evenly loaded.
   * - `range`: by the key itself, so that adjacent keys stay together.
   * - `list`: by key prefix, according to `lists`; unlisted prefixes share a separate partition.
   * - `directory`: by key prefix; operators give individual prefixes their own partitions.
   */
  readonly split: 'ring' | 'range' | 'list' | 'directory'
  /**
   * The delimiter that ends the part of a key used for partitioning. With `/`, the keys `a/1` and `a/2` always share a
   * partition. If a key lacks the delimiter, the whole key is used.
   */
  readonly until?: string
  /** For `list`: named lists of prefixes that share a partition. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
}

/**
 * Returns a key's routing key: the string that is compared with partition boundaries to find the key's partition. It is
 * Latin-1, so that it sorts like its bytes. The key excludes the keyspace name, and starts at offset `start` of
 * `bytes`.
 */
export function routingKey(rule: SplitRule, bytes: Uint8Array, start = 0): string {
  if (rule.split === 'ring') return slotRoutingKey(slotOfKey(rule, bytes, start))
  const key = start === 0 ? bytes : bytesFrom(bytes, start)
  switch (rule.split) {
    case 'range':
      return characters(localityOf(rule, key))
    case 'directory':
      return characters(withoutEnd(rule, localityOf(rule, key)))
    case 'list':
      return listRoutingKey(listOf(rule, text(withoutEnd(rule, localityOf(rule, key)))))
  }
}

/**
 * Hashes a key to its slot on the hash ring. The client and every replica call this for each write, so an ASCII key is
 * hashed without creating a string.
 */
function slotOfKey(rule: SplitRule, bytes: Uint8Array, start: number): number {
  const last = rule.until === undefined ? -1 : bytes.indexOf(rule.until.charCodeAt(0), start)
  const end = last === -1 ? bytes.length : last + 1
  const hash = hashAscii(bytes, start, end)
  return hash === undefined ? slotOf(text(bytes.subarray(start, end))) : hash & (SLOTS - 1)
}

/** Formats a hash ring slot's number as four hex digits, the routing key that is compared with partition boundaries. */
export const slotRoutingKey = (slot: number): string =>
  String.fromCharCode(digit(slot >> 12), digit(slot >> 8), digit(slot >> 4), digit(slot))

const digit = (number: number): number => '0123456789abcdef'.charCodeAt(number & 15)

/** Returns the routing key for the prefix list with this number, under `list` partitioning. */
export const listRoutingKey = (list: number): string => slotRoutingKey(list)

const listOf = ({ lists = {} }: SplitRule, beginning: string): number => {
  const all = Object.values(lists)
  const found = all.findIndex((list) => list.includes(beginning))
  return found === -1 ? all.length : found
}

/** The prefix of a key that determines its partition. Keys that an application changes together should share it. */
function localityOf({ until }: SplitRule, key: Uint8Array): Uint8Array {
  if (until === undefined) return key
  const end = key.indexOf(until.charCodeAt(0))
  return end === -1 ? key : key.subarray(0, end + 1)
}

/** Whether all keys in the range share the prefix that determines their partition (see `localityOf`). */
export function isOneLocality(rule: SplitRule, from: Uint8Array, to: Uint8Array | undefined): boolean {
  const { until } = rule
  const locality = localityOf(rule, from)
  if (until === undefined || to === undefined || locality.at(-1) !== until.charCodeAt(0)) return false
  const end = prefixEnd(locality)
  return end === undefined || compareBytes(to, end) <= 0
}

const withoutEnd = ({ until }: SplitRule, locality: Uint8Array): Uint8Array =>
  until !== undefined && locality.at(-1) === until.charCodeAt(0) ? locality.subarray(0, -1) : locality

export const characters = (bytes: Uint8Array): string =>
  bytes.length <= IN_HEAP_BYTES_MAX
    ? Reflect.apply(String.fromCharCode, undefined, bytes)
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')

/** Converts a Latin-1 string to bytes, one per character. It is the inverse of `characters`. */
export const bytesOf = (found: string): Uint8Array => new Uint8Array(Buffer.from(found, 'latin1'))
