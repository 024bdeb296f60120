import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CountedRange, CountResult } from '../../../ports/key-value/count.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { RowCounter } from '../../../ports/key-value/row-counter.ts'
import { absent } from '../../../ports/key-value/version.ts'

type WireRange = Pick<CountedRange, 'filters'> & { readonly from: string; readonly to: string }
type Subtotal = readonly [range: number, filter: number, count: number, minimum: string | null]

const base64 = (bytes: Uint8Array): string => bytes.toBase64()
const bytesOf = (encoded: string): Uint8Array => Buffer.from(String(encoded), 'base64')

/** Encodes the field `count` of a range request. */
export const encodeCountedRanges = (ranges: readonly CountedRange[]): string =>
  JSON.stringify(ranges.map(({ from, to, filters }) => ({ from: base64(from), to: base64(to), filters })))

/** Throws `invalid` unless the string holds a list of ranges. The caller must validate their filters. */
export function decodeCountedRanges(json: string): CountedRange[] {
  try {
    const found = JSON.parse(json) as readonly WireRange[]
    return found.map(({ from, to, filters }) => ({ from: bytesOf(from), to: bytesOf(to), filters }))
  } catch {
    return refuseArgument('the ranges of the count are malformed', 'send it with a Dure client')
  }
}

/** Encodes the counts of a page as a row with the empty key, which no stored row has. It omits the listed rows. */
export function subtotalRow(result: CountResult): StoredRow {
  const subtotals = result.flatMap((counts, range) =>
    counts.flatMap(({ count, minimum, rows }, filter): Subtotal[] =>
      count === rows.length ? [] : [[range, filter, count, minimum ? base64(minimum) : null]],
    ),
  )
  return { key: new Uint8Array(), value: utf8(JSON.stringify(subtotals)), version: absent }
}

/** Adds a row of a page to the counter, whether it is a stored row or a `subtotalRow`. */
export function addPageRow(counter: RowCounter, row: StoredRow): void {
  if (row.key.length > 0) return void counter.add(row)
  for (const [range, filter, count, minimum] of JSON.parse(text(row.value)) as readonly Subtotal[])
    counter.merge(range, filter, count, minimum === null ? undefined : bytesOf(minimum))
}
