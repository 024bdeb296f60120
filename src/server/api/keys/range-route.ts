import * as z from 'zod'
import { encodeBound, keyspaceEnd, keyspacePrefix } from '../../../blocks/keyspace/key-codec.ts'
import { compareBytes, prefixEnd } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { routeWith } from '../definition.ts'
import { queryChoice, queryNumber } from '../schemas.ts'
import { readQuery } from './key-schemas.ts'
import { row, rowOf, siblings, siblingsOf } from './row-json.ts'

/** A page of rows ends early at this size, because a thousand rows with the largest values would be a gigabyte. */
const PAGE_BYTES_MAX = 4 << 20

const listedRow = row.extend({ siblings: siblings.optional() })
type Row = z.output<typeof listedRow>

export const rangeQuery = readQuery.extend({
  from: z.string().optional().meta({ description: 'The start of the range, inclusive.' }),
  to: z.string().optional().meta({ description: 'The end of the range, exclusive.' }),
  prefix: z
    .string()
    .optional()
    .meta({ description: 'Only keys with this prefix. Cannot be combined with from or to.' }),
  limit: queryNumber(1, 1_000, 'Maximum number of rows in a page.').default(100),
  cursor: z.string().optional().meta({ description: 'The `next` value of the previous page.' }),
  reverse: queryChoice
    .default('false')
    .transform((value) => value === 'true')
    .meta({ type: 'boolean', description: 'Return keys in descending order.' }),
})

export const rangeRoute = routeWith<{ readonly store: KeyValueStore }>()({
  operationId: 'listKeys',
  method: 'GET',
  path: '/v1/range',
  tag: 'keys',
  summary: 'Returns one page of keys and values in key order, from one snapshot.',
  access: 'read',
  permission: 'store',
  query: rangeQuery,
  response: z.object({
    rows: z.array(listedRow),
    next: z
      .string()
      .nullable()
      .meta({ description: 'Pass it as `cursor` to get the next page. Null on the last page.' }),
  }),
  problems: [409],
  async handle({ c, query }, { store }) {
    const { limit, consistency, reverse, timeout_ms: timeoutMs } = query
    const range = rangeOf(query)
    const rows: Row[] = []
    if (range.to !== undefined && compareBytes(range.from, range.to) >= 0) return { rows, next: null }
    const keyspaceBytes = keyspacePrefix(query.keyspace).length
    const { signal } = c.req.raw
    // Read one extra row to find out whether there is a next page, and where it starts.
    const options = { limit: limit + 1, pageSize: limit + 1, consistency, signal, reverse, timeoutMs }
    let sizeBytes = 0
    let last: Uint8Array | undefined
    for await (const stored of store.range(range, options)) {
      // In reverse order, the next page ends before the last row of this one.
      if (rows.length === limit || sizeBytes >= PAGE_BYTES_MAX)
        return { rows, next: Buffer.from(reverse ? last! : stored.key).toString('base64url') }
      const listed = rowOf(stored, keyspaceBytes) as Row
      rows.push(stored.siblings ? { ...listed, siblings: siblingsOf(stored.siblings) } : listed)
      last = stored.key
      sizeBytes += stored.key.length + stored.value.length
      for (const value of stored.siblings ?? []) sizeBytes += value.length
    }
    return { rows, next: null }
  },
})

/** Converts the `from`, `to` and `prefix` query parameters to a key range. */
export function boundsOf(
  query: Pick<z.output<typeof rangeQuery>, 'keyspace' | 'from' | 'to' | 'prefix'>,
): KeyRange {
  const { keyspace, from, to, prefix } = query
  if (prefix === undefined) {
    return {
      from: from === undefined ? keyspacePrefix(keyspace) : encodeBound(keyspace, from),
      to: to === undefined ? keyspaceEnd(keyspace) : encodeBound(keyspace, to),
    }
  }
  if (from !== undefined || to !== undefined) {
    throw new DureError('invalid', 'prefix was given together with from or to: use one or the other')
  }
  const first = encodeBound(keyspace, prefix)
  return { from: first, to: prefixEnd(first) }
}

function rangeOf(query: z.output<typeof rangeQuery>): KeyRange {
  const { cursor, reverse } = query
  const range = boundsOf(query)
  if (cursor === undefined) return range
  const place = new Uint8Array(Buffer.from(cursor, 'base64url'))
  const isInside =
    compareBytes(range.from, place) <= 0 && (range.to === undefined || compareBytes(place, range.to) < 0)
  if (!isInside) {
    throw new DureError(
      'invalid',
      'the cursor belongs to another range: pass it with the same keyspace, from, to, prefix and reverse',
    )
  }
  return reverse ? { from: range.from, to: place } : { from: place, to: range.to }
}
