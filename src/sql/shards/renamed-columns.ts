import type { MergeOptions } from './shard-options.ts'
import type { ShardResult } from './shard-result.ts'

type Row = Readonly<Record<string, unknown>>

/** The results and options of a search, in terms of the statement's column names. */
export interface Unrenamed<Result> {
  readonly asked: readonly Result[]
  readonly options: MergeOptions
  /** Gives a merged row the library's names again. */
  readonly restore: (row: Row) => Row
}

const folded = (name: string): string => name.replaceAll('_', '').toLowerCase()

const renamed = <Value>(record: Readonly<Record<string, Value>>, rename: (name: string) => string) =>
  Object.fromEntries(Object.entries(record).map(([name, value]) => [rename(name), value]))

/**
 * Undoes a library's renaming of `created_at` to `createdAt`, so that `orderBy` and `combine` accept both spellings. A
 * property counts as a renamed column only if it is in that column's position.
 */
export function withColumnNames<Result extends ShardResult>(
  asked: readonly Result[],
  given: MergeOptions,
): Unrenamed<Result> {
  const columns = asked[0]!.fields.map(({ name }) => name)
  const columnOf = (name: string): string => {
    const similar = columns.filter((column) => folded(column) === folded(name))
    return similar.length === 1 ? similar[0]! : name
  }
  const { orderBy, combine } = given
  const options = {
    ...given,
    ...(typeof orderBy === 'string' && {
      orderBy: orderBy.replace(/(?<=(^|,)\s*)\w+/g, columnOf),
    }),
    ...(combine && { combine: renamed(combine, columnOf) }),
  }
  const properties = Object.keys(asked.find(({ rows }) => rows.length > 0)?.rows[0] ?? {})
  const pairs = properties.flatMap((property, i) =>
    property !== columns[i] && columnOf(property) === columns[i] && !properties.includes(columns[i])
      ? [[property, columns[i]] as const]
      : [],
  )
  if (pairs.length === 0) return { asked, options, restore: (row) => row }
  const toColumn = new Map(pairs)
  const toProperty = new Map(pairs.map(([property, column]) => [column, property]))
  // Rows that are not combined are returned as they came, because they may be instances of a class.
  const originals = new Map<Row, Row>()
  const unrename = (row: Row): Row => {
    const copy = renamed(row, (name) => toColumn.get(name) ?? name)
    originals.set(copy, row)
    return copy
  }
  return {
    asked: asked.map((result) => ({ ...result, rows: result.rows.map(unrename) })),
    options,
    restore: (row) => originals.get(row) ?? renamed(row, (name) => toProperty.get(name) ?? name),
  }
}
