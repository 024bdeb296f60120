import type { FieldDef, Pool } from 'pg'
import { groupsOf } from '../../../shards/merge-rows.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'
import type { MergeOptions } from '../../../shards/shard-options.ts'
import type { ShardResult } from '../../../shards/shard-result.ts'
import { tokensOf } from '../replicas/read-only-statement.ts'
import { postgresValues } from './order-values.ts'

const JSON_TYPES: Readonly<Record<number, string>> = { 3802: 'jsonb', 3807: 'jsonb[]' }
/** A JavaScript number holds every decimal with this many significant digits. */
const EXACT_DIGITS = 15

/** Whether different values of the server may have been parsed to this one: a null, or a number that looks rounded. */
function isAmbiguous(value: unknown): boolean {
  if (typeof value === 'number')
    return Math.abs(value) > Number.MAX_SAFE_INTEGER || Number(value.toPrecision(EXACT_DIGITS)) !== value
  if (typeof value !== 'object') return false
  // A null property is always a JSON null.
  return (
    value === null ||
    Object.values(value).some((each) => (each !== null || Array.isArray(value)) && isAmbiguous(each))
  )
}

/**
 * Refuses to combine different JSON values that look equal once parsed, such as a JSON null and an SQL null. The shards
 * are asked for the exact values, but only if groups with an ambiguous one are about to be combined.
 */
export async function checkJsonGroups(
  results: readonly ShardResult<FieldDef>[],
  combine: NonNullable<MergeOptions['combine']>,
  poolOf: (shard: string) => Pool,
): Promise<void> {
  const { fields, shard: first } = results[0]!
  for (const [index, { name, dataTypeID }] of fields.entries()) {
    const type = JSON_TYPES[dataTypeID]
    if (type === undefined) continue
    // The value is undefined if a library has renamed the column.
    const groups = results
      .flatMap((result) => [...groupsOf(result, combine, postgresValues)])
      .filter(([, row]) => isAmbiguous(row[name] ?? null))
    if (new Map(groups).size === groups.length) continue
    const found = results.map(async ({ shard, text, values }) => {
      // A subquery cannot end in a semicolon.
      const last = [...tokensOf(text)].at(-1)
      const sql = `select distinct c${index}::text as exact from (${text.slice(0, last?.end)}
        ) t (${fields.map((_, i) => `c${i}`)})`
      return (await poolOf(shard).query(sql, [...values])).rows.map(({ exact }) => exact)
    })
    // A server compares them, because different strings such as 1 and 1.0 may be equal.
    const distinct = `select distinct exact::${type} from unnest($1::text[]) as exact`
    const { rows } = await poolOf(first).query(distinct, [(await Promise.all(found)).flat()])
    if (new Set(rows.map((row) => JSON.stringify(row))).size < rows.length)
      refuseMerge(
        `${name} has different values that look equal, such as JSON null and SQL null, or integers above 2^53`,
        `cast it to text, or for nulls group by "nullif(…, 'null')"`,
      )
  }
}
