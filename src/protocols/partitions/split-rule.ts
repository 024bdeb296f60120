import { bytesFrom, compareBytes, IN_HEAP_BYTES_MAX, prefixEnd, text } from '../../foundation/bytes.ts'
import { hashAscii } from '../placement/hash.ts'
import { SLOTS } from '../placement/place-slots.ts'
import { slotOf } from '../placement/placement.ts'

/** By what the keys of a keyspace are told apart. It never changes, so that a key's place in the order never does. */
export interface SplitRule {
  /**
   * - `ring`: by a hash of the key, so that all partitions get equally much.
   * - `range`: by the key itself, so that neighbours stay together.
   * - `list`: by what a key begins with, as lists say; what is on no list lies apart.
   * - `directory`: by what a key begins with; people set single beginnings apart.
   */
  readonly split: 'ring' | 'range' | 'list' | 'directory'
  /** Keys that are equal up to here, this character included, are never parted; the whole key counts where it is missing. */
  readonly until?: string
  /** For `list`: beginnings that lie together, under a name. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
}

/**
 * Where a key stands in the order that partitions divide: a text whose characters are bytes, so that texts order as their
 * bytes do. The key follows the name of its keyspace, and begins at `start` of `bytes`.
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

/** The client and every copy ask this for each write, so an ASCII key is hashed where it lies. */
function slotOfKey(rule: SplitRule, bytes: Uint8Array, start: number): number {
  const last = rule.until === undefined ? -1 : bytes.indexOf(rule.until.charCodeAt(0), start)
  const end = last === -1 ? bytes.length : last + 1
  const hash = hashAscii(bytes, start, end)
  return hash === undefined ? slotOf(text(bytes.subarray(start, end))) : hash & (SLOTS - 1)
}

/** The place of a slot of the ring in the order. */
export const slotRoutingKey = (slot: number): string =>
  String.fromCharCode(digit(slot >> 12), digit(slot >> 8), digit(slot >> 4), digit(slot))

const digit = (number: number): number => '0123456789abcdef'.charCodeAt(number & 15)

/** The place of a list in the order. */
export const listRoutingKey = (list: number): string => slotRoutingKey(list)

const listOf = ({ lists = {} }: SplitRule, beginning: string): number => {
  const all = Object.values(lists)
  const found = all.findIndex((list) => list.includes(beginning))
  return found === -1 ? all.length : found
}

/** The part of a key that decides. What an application changes together has it in common. */
function localityOf({ until }: SplitRule, key: Uint8Array): Uint8Array {
  if (until === undefined) return key
  const end = key.indexOf(until.charCodeAt(0))
  return end === -1 ? key : key.subarray(0, end + 1)
}

/** Whether all keys of a range have the same part that decides. */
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

/** The reverse of `characters`. */
export const bytesOf = (found: string): Uint8Array => new Uint8Array(Buffer.from(found, 'latin1'))
