import { compareBytes, utf8 } from '../../foundation/bytes.ts'
import type { CountedRange, CountResult, RowFilter } from './count.ts'
import type { StoredRow } from './key-value-store.ts'

export const HEADER_BYTES_MAX = 2_048
export const HEADER_DIGITS_MAX = 16

/** The smallest range that contains all of `ranges`, which must not be empty. */
export const spanOf = (ranges: readonly CountedRange[]): Pick<CountedRange, 'from' | 'to'> => ({
  from: ranges[0]!.from,
  to: ranges.at(-1)!.to,
})

/** How many leading bytes of each value the filters need. */
export const valueBytesOf = (ranges: readonly CountedRange[]): number =>
  Math.max(
    0,
    ...ranges.flatMap(({ filters }) =>
      filters.flatMap(({ header, listedBytes = 0 }) => [header?.length ? HEADER_BYTES_MAX : 0, listedBytes]),
    ),
  )

/** Applies the filters of `KeyValueStore.count` to rows, which must be added in key order. */
export class RowCounter {
  readonly #ranges: readonly CountedRange[]
  readonly #tallies: readonly (readonly Tally[])[]
  #at = 0

  constructor(ranges: readonly CountedRange[]) {
    this.#ranges = ranges
    this.#tallies = ranges.map(({ filters }) => filters.map((filter) => new Tally(filter)))
  }

  get result(): CountResult {
    return this.#tallies.map((all) => all.map(({ count, minimum, rows }) => ({ count, minimum, rows })))
  }

  /** Returns the filter that counted the row, if any did. */
  add(row: StoredRow): RowFilter | undefined {
    const ranges = this.#ranges
    while (this.#at < ranges.length && compareBytes(row.key, ranges[this.#at]!.to) >= 0) this.#at++
    if (this.#at === ranges.length || compareBytes(row.key, ranges[this.#at]!.from) < 0) return undefined
    let header: string | undefined
    const readHeader = (): string => (header ??= headerOf(row.value))
    const tally = this.#tallies[this.#at]!.find((each) => each.matches(row.key, readHeader))
    tally?.add(row)
    return tally?.filter
  }

  /** Adds rows that were counted elsewhere, for a filter that does not list them. */
  merge(range: number, filter: number, count: number, minimum: Uint8Array | undefined): void {
    this.#tallies[range]![filter]!.merge(count, minimum)
  }
}

/** Latin-1 maps each byte to one character, so a search in the string is a search in the bytes. */
const latin1 = (bytes: Uint8Array, length = bytes.length): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, length).toString('latin1')

function headerOf(value: Uint8Array): string {
  const end = value.subarray(0, HEADER_BYTES_MAX).indexOf(0x0a)
  return end === -1 ? '' : latin1(value, end)
}

/** Like `compareBytes` of `key.subarray(at, end)`, which would cost more than the comparison. */
function compareSlice(key: Uint8Array, at: number, end: number, other: Uint8Array): number {
  const length = Math.max(0, Math.min(end, key.length) - at)
  for (let i = 0; i < length && i < other.length; i++)
    if (key[at + i] !== other[i]) return key[at + i]! - other[i]!
  return length - other.length
}

function numberAt(header: string, start: number): number {
  let number = 0
  for (let at = start; at < start + HEADER_DIGITS_MAX; at++) {
    const digit = header.charCodeAt(at) - 0x30
    if (!(digit >= 0 && digit <= 9)) break
    number = 10 * number + digit
  }
  return number
}

/** The rows that one filter has matched. */
class Tally {
  count = 0
  minimum: Uint8Array | undefined
  readonly rows: StoredRow[] = []
  readonly filter: RowFilter
  readonly #key
  readonly #header

  constructor(filter: RowFilter) {
    this.filter = filter
    this.#key = (filter.key ?? []).map(({ at, length, from = '', to }) => ({
      at,
      end: at + length,
      from: utf8(from),
      to: to === undefined ? undefined : utf8(to),
    }))
    this.#header = (filter.header ?? []).map(({ after, from = 0, to = Number.POSITIVE_INFINITY }) => ({
      after: latin1(utf8(after)),
      from,
      to,
    }))
  }

  matches(key: Uint8Array, readHeader: () => string): boolean {
    for (const { at, end, from, to } of this.#key) {
      if (compareSlice(key, at, end, from) < 0) return false
      if (to !== undefined && compareSlice(key, at, end, to) >= 0) return false
    }
    for (const { after, from, to } of this.#header) {
      const at = readHeader().indexOf(after)
      if (at === -1) return false
      const number = numberAt(readHeader(), at + after.length)
      if (number < from || number >= to) return false
    }
    return true
  }

  add({ key, value, version }: StoredRow): void {
    const { minimumOf, listedBytes } = this.filter
    this.count++
    if (minimumOf !== undefined) this.#lowerMinimum(key, minimumOf.at, minimumOf.at + minimumOf.length)
    if (listedBytes !== undefined)
      this.rows.push({
        key: new Uint8Array(key),
        value: new Uint8Array(value.subarray(0, listedBytes)),
        version,
      })
  }

  merge(count: number, minimum: Uint8Array | undefined): void {
    this.count += count
    if (minimum !== undefined) this.#lowerMinimum(minimum, 0, minimum.length)
  }

  #lowerMinimum(bytes: Uint8Array, at: number, end: number): void {
    if (this.minimum === undefined || compareSlice(bytes, at, end, this.minimum) < 0)
      this.minimum = new Uint8Array(bytes.subarray(at, end))
  }
}
