import { compareBytes, documentText, text } from '../../../../foundation/bytes.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { parseCondition } from '../../../../ports/key-value/search/condition.ts'
import { FirstRows } from '../../../../ports/key-value/search/first-rows.ts'
import { Order } from '../../../../ports/key-value/search/order.ts'
import { decodeSearch } from '../../../wire/envelope/search-codec.ts'

/** The work of one slice; see `Budget`. It is counted and not timed, so that a seeded run is deterministic. */
const SLICE_COST_MAX = 16 << 20
const ROW_COST = 1_000
/** This also bounds the bytes that a slice holds and sends: 1 MiB, or one row. */
const BYTE_COST = 16
const SORT_FIELD_COST = 500
const UNREADABLE_COST = 10_000

export interface Slice {
  readonly rows: StoredRow[]
  readonly next: Uint8Array | undefined
}

/**
 * Searches the leading rows of a scan, at most `rowsMax`, and returns in key order those that the query may need. The
 * client evaluates the query again, so a row that is not JSON or costs more than a whole slice is simply returned.
 */
export function searchSlice(scan: Iterable<StoredRow>, json: string, rowsMax: number): Slice {
  const { where, sort, count, after, cutoff } = decodeSearch(json)
  const matches = where === undefined ? () => true : parseCondition(where)
  const order = new Order(sort)
  const positionIn = (token?: string) => (token === undefined ? undefined : order.positionIn(token))
  const first = new FirstRows<StoredRow>(order, count, {
    after: positionIn(after),
    cutoff: positionIn(cutoff),
  })
  const rowCost = ROW_COST + SORT_FIELD_COST * (sort?.split(',').length ?? 0)
  const budget = { left: SLICE_COST_MAX }
  const rows: StoredRow[] = []
  let [readRows, matchedRows] = [0, 0]
  let next: Uint8Array | undefined
  for (const row of scan) {
    budget.left -= rowCost + BYTE_COST * (row.key.length + row.value.length)
    const value = budget.left < 0 ? undefined : parse(row.value)
    const isMatch = value !== undefined && matches(value, budget)
    // The next slice starts with this row and a full budget. The first row is always consumed, to make progress.
    if (readRows > 0 && (budget.left < 0 || readRows >= rowsMax)) {
      next = row.key
      break
    }
    readRows++
    if (budget.left < 0 || value === undefined) {
      budget.left -= UNREADABLE_COST
      rows.push(row)
    } else if (isMatch && sort !== undefined) {
      first.add(order.positionOf(text(row.key.subarray(row.key.indexOf(0) + 1)), value), row)
    } else if (isMatch) {
      rows.push(row)
      // In key order, the query needs nothing from the rest of the range.
      if (++matchedRows === count) break
    }
  }
  for (const { row } of first.sorted()) rows.push(row)
  return { rows: rows.sort((a, b) => compareBytes(a.key, b.key)), next }
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(documentText(bytes))
  } catch {
    // The client reports the row.
    return undefined
  }
}
