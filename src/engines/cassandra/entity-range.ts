import { compareBytes, prefixEnd } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { entityOfRange, isAlwaysEmpty } from './entities.ts'
import type { ConsistencyLevel, Settings } from './options.ts'
import { hasValue, pagesOf, type Scan, storedRowOf } from './range.ts'
import type { Statement } from './session.ts'

/** Reads a range within one entity, in pages and in key order. An entity that fits in one page costs one query. */
export async function* readEntity(
  scan: Scan,
  range: KeyRange,
  separator: string,
): AsyncGenerator<StoredRow[]> {
  if (isAlwaysEmpty(range)) return
  const { limit = Number.POSITIVE_INFINITY, valueBytesMax } = scan.options
  const wanted = valueBytesMax === 0 ? 'keys' : 'values'
  const entity = entityOfRange(range, separator) ?? refuseAcrossEntities(separator)
  let left = limit
  for await (const page of pagesOf(scan, entity, range, wanted, limit)) {
    const rows = page.filter(hasValue).slice(0, left)
    yield rows.map((row) => storedRowOf(row, wanted))
    left -= rows.length
    if (left === 0) return
  }
}

function refuseAcrossEntities(separator: string): never {
  throw new DureError(
    'unsupported',
    `cannot list keys across entities, because this Cassandra table has partitionAt ${JSON.stringify(separator)} and orders keys only within an entity: pass a prefix that includes the separator, such as ${JSON.stringify(`user-1${separator}`)}, or read all keys with dure export`,
  )
}

/**
 * Returns the last-write-wins statement that deletes an entity's keys within a range. If that is all of them, it deletes
 * the partition, whose tombstone does not count towards the limit of later scans.
 */
export function entityDeletion(
  { table }: Settings,
  entity: Buffer,
  { from, to }: KeyRange,
  { timestamp, level }: { readonly timestamp: number; readonly level: ConsistencyLevel },
): Statement {
  const statement = { bucket: entity, level, writes: 'plainly' } as const
  const text = `delete from ${table} using timestamp ? where bucket = ?`
  const end = prefixEnd(entity)
  const reachesEnd = to === undefined || (end !== undefined && compareBytes(end, to) <= 0)
  if (reachesEnd && compareBytes(from, entity) <= 0)
    return { ...statement, text, values: [timestamp, entity] }
  const [before, bound] = to === undefined ? ['', []] : ['and key < ?', [Buffer.from(to)]]
  const values = [timestamp, entity, Buffer.from(from), ...bound]
  return { ...statement, text: `${text} and key >= ? ${before}`, values }
}
