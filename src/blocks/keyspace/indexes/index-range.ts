import { prefixEnd } from '../../../foundation/bytes.ts'
import { FILTER, type Names } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import {
  type Binary,
  bytesOf,
  encodeIndexPrefix,
  encodeIndexValue,
  type IndexValue,
  toBinary,
  VALUES_FROM,
  VALUES_TO,
} from './index-value.ts'

/**
 * The type of a prefix of an index value: the first elements of a compound (array) value, or otherwise the value's own
 * type.
 */
export type IndexPrefix<By> = By extends readonly [...infer Start, unknown]
  ? By | IndexPrefix<readonly [...Start]>
  : By

/** A part of an index, and a direction. All given conditions apply. The default is the whole index, ascending. */
export interface IndexRange<By = IndexValue> {
  /** Selects the rows with exactly this value. */
  readonly equals?: By
  /** Selects the strings that start with this string, or the compound values that start with these elements. */
  readonly prefix?: IndexPrefix<By> | undefined
  /** The inclusive lower bound. A compound bound may omit its last elements. */
  readonly from?: IndexPrefix<By> | undefined
  /** The exclusive upper bound, in the same form as `from`. */
  readonly to?: IndexPrefix<By> | undefined
  /** Returns the highest values first. */
  readonly reverse?: boolean | undefined
}

export const indexRangeNames: Names<IndexRange> = {
  equals: FILTER,
  prefix: FILTER,
  from: true,
  to: true,
  reverse: true,
}

/** A half-open range [`from`, `to`) of index positions. A position is an encoded index value followed by a row key. */
export interface Bounds {
  readonly from: Binary
  readonly to: Binary
  readonly reverse: boolean
}

export function boundsOf(index: string, range: IndexRange, after?: string): Bounds {
  const { prefix, from, to, reverse = false } = range
  if (typeof reverse !== 'boolean') refuseArgument(`reverse is ${described(reverse)}`, 'use true or false')
  const subject = (option: string): string => `\`${option}\` for the index ${index}`
  const lower: Binary[] = [VALUES_FROM]
  const upper: Binary[] = [VALUES_TO]
  const startWith = (start: Binary): void => {
    lower.push(start)
    upper.push(toBinary(prefixEnd(bytesOf(start))!))
  }
  // `equals: undefined` throws, because treating it as no filter would silently return every row.
  if ('equals' in range) startWith(encodeIndexValue(range.equals, `the value to find in the index ${index}`))
  if (prefix !== undefined) startWith(encodeIndexPrefix(prefix, subject('prefix')))
  if (from !== undefined) lower.push(encodeIndexValue(from, subject('from')))
  if (to !== undefined) upper.push(encodeIndexValue(to, subject('to')))
  const bounds = { from: lower.sort().at(-1)!, to: upper.sort()[0]!, reverse }
  return after === undefined ? bounds : boundsAfter(bounds, positionIn(after, index, reverse))
}

/** Returns the part of `bounds` that comes after an index position, in the direction of the read. */
export function boundsAfter(bounds: Bounds, position: Binary): Bounds {
  if (bounds.reverse) return position < bounds.to ? { ...bounds, to: position } : bounds
  return position >= bounds.from ? { ...bounds, from: `${position}\0` } : bounds
}

export const isWithin = ({ from, to }: Bounds, position: Binary): boolean => position >= from && position < to

const tokenStart = (index: string, reverse: boolean): string => `${index}${reverse ? '<' : '>'}`

export const tokenOf = (index: string, { reverse }: Bounds, position: Binary): string =>
  Buffer.from(tokenStart(index, reverse) + position, 'latin1').toString('base64url')

function positionIn(token: string, index: string, reverse: boolean): Binary {
  const decoded = typeof token === 'string' ? Buffer.from(token, 'base64url').toString('latin1') : ''
  const start = tokenStart(index, reverse)
  if (decoded.startsWith(start)) return decoded.slice(start.length)
  return refuseArgument(
    `after is ${described(token)}`,
    `pass the \`next\` of a page of the index ${index} in the same direction`,
  )
}
