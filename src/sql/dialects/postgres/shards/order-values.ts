import type { FieldDef } from 'pg'
import { compareDecimals, compareValues, normalizeDecimal } from '../../../shards/compare-values.ts'
import type { ValueRules } from '../../../shards/merge-rows.ts'
import type { SortKey } from '../../../shards/mergeable.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'
import type { ShardResult } from '../../../shards/shard-result.ts'
import { microsecondsOf } from './microseconds.ts'

type Row = Readonly<Record<string, unknown>>

/** Type OIDs of the numeric types. */
const NUMBERS: ReadonlySet<number> = new Set([20, 21, 23, 26, 700, 701, 1700])
const TIMES: ReadonlySet<number> = new Set([1082, 1114, 1184])
/** The type OIDs of `uuid` and `bool`, whose string forms sort like their values. */
const ORDERED_AS_STRINGS: ReadonlySet<number> = new Set([16, 2950])
const TEXTS: ReadonlySet<number> = new Set([25, 1042, 1043])
const CHAR = 1042

/** PostgreSQL ignores the trailing spaces of a `char` value. */
const unpadded = (value: unknown, type: number): unknown =>
  type === CHAR && typeof value === 'string' ? value.replace(/ +$/, '') : value

function compareTimes(one: unknown, other: unknown): number {
  const [left, right] = [microsecondsOf(one), microsecondsOf(other)]
  // The difference of two infinite dates is NaN.
  return left === undefined || right === undefined ? compareValues(one, other) || 0 : Number(left - right)
}

/**
 * Returns a comparator that sorts a column as PostgreSQL does. Only types that sort identically on every server are
 * supported. Text needs the "C" collation, because other collations depend on the server's locale and version.
 */
function comparatorFor(
  { column, isDescending }: SortKey,
  results: readonly ShardResult<FieldDef>[],
  isCollatedC: boolean,
): (one: Row, other: Row) => number {
  const types = results.map(({ fields }) => fields.find(({ name }) => name === column)?.dataTypeID)
  const type = types[0]
  if (type === undefined || types.some((other) => other !== type))
    refuseMerge(
      `column ${column} is missing from a result, or its type differs between shards`,
      'select it under this name',
    )
  const isBinary = TEXTS.has(type) && isCollatedC
  if (!NUMBERS.has(type) && !TIMES.has(type) && !ORDERED_AS_STRINGS.has(type) && !isBinary) {
    const advice = TEXTS.has(type) ? `order by ${column} collate "C"` : 'order by a number, a date or a uuid'
    refuseMerge(`the order of ${column} is not the same on every server`, advice)
  }
  const compare = NUMBERS.has(type) ? compareDecimals : TIMES.has(type) ? compareTimes : compareValues
  const sign = isDescending ? -1 : 1
  return ({ [column]: one }, { [column]: other }) => {
    // PostgreSQL sorts null last.
    if (one === null || other === null) return one === other ? 0 : sign * (one === null ? 1 : -1)
    return sign * compare(unpadded(one, type), unpadded(other, type))
  }
}

export const postgresValues: ValueRules<ShardResult<FieldDef>> = {
  comparatorFor,
  groupKeyOf(value, { dataTypeID }) {
    if (value instanceof Date) return String(microsecondsOf(value) ?? Number(value))
    if (NUMBERS.has(dataTypeID)) return normalizeDecimal(value)
    // An infinite date is a number, which JSON would turn into null.
    if (TIMES.has(dataTypeID))
      return typeof value === 'number' ? String(value) : (microsecondsOf(value)?.toString() ?? value)
    return unpadded(value, dataTypeID)
  },
}
