import { DureError } from '../../foundation/errors.ts'
import { addDecimals } from './compare-values.ts'
import type { MergePlan, SortKey } from './mergeable.ts'
import { refuseMerge } from './refuse-merge.ts'
import type { MergeOptions } from './shard-options.ts'
import type { ShardResult } from './shard-result.ts'

type Row = Readonly<Record<string, unknown>>
export type Compare = (one: Row, other: Row) => number

/** How a kind of database compares the values of its types. */
export interface ValueRules<Result extends ShardResult> {
  /**
   * Returns a comparator that sorts a column as the database does. Throws if that order cannot be reproduced reliably.
   */
  readonly comparatorFor: (key: SortKey, results: readonly Result[], isBinary: boolean) => Compare
  /** Normalizes a value, so that values that the database groups together have the same JSON. */
  readonly groupKeyOf: (value: unknown, field: Result['fields'][number]) => unknown
}

export function onlyStatement<Asked>(asked: readonly Asked[]): Asked {
  if (asked.length === 1) return asked[0]!
  throw new DureError('invalid', `search can merge only one statement per shard; got ${asked.length}`)
}

/**
 * Merges the results of all shards into the result that a single database would return. Throws, with the reason, if
 * they cannot be merged exactly.
 */
export function mergeRows<Result extends ShardResult>(
  results: readonly Result[],
  options: MergeOptions,
  { keys, binary }: MergePlan,
  rules: ValueRules<Result>,
): Row[] {
  const { limit = Infinity, combine } = options
  const comparators = keys.map((key) => rules.comparatorFor(key, results, binary.has(key.column)))
  const lists = results.map(({ rows }) => rows)
  const sample = lists.find(({ length }) => length > 0)?.[0]
  for (const column of [...keys.map((key) => key.column), ...Object.keys(combine ?? {})]) {
    if (sample === undefined || column in sample) continue
    refuseMerge(
      `the rows have no column ${column}, only ${Object.keys(sample).join(', ')}`,
      'give the column the same name in the statement and in the rows',
    )
  }
  const compare: Compare =
    comparators.length === 0
      ? () => 0
      : comparators.reduce((before, next) => (one, other) => before(one, other) || next(one, other))
  if (combine !== undefined) return combineRows(combine, results, rules).sort(compare).slice(0, limit)
  return lists.reduce<Row[]>((merged, rows) => mergeSorted(merged, sorted(rows, compare), compare, limit), [])
}

/** Sorts one shard's rows unless they are already in order. They usually are, but a library may have reordered them. */
const sorted = (rows: readonly Row[], compare: Compare): readonly Row[] =>
  rows.every((row, i) => i === 0 || compare(rows[i - 1]!, row) <= 0) ? rows : [...rows].sort(compare)

function mergeSorted(left: readonly Row[], right: readonly Row[], compare: Compare, limit: number): Row[] {
  const merged: Row[] = []
  const count = Math.min(limit, left.length + right.length)
  for (let i = 0, j = 0; i + j < count;) {
    const isLeft = j === right.length || (i < left.length && compare(left[i]!, right[j]!) <= 0)
    merged.push(isLeft ? left[i++]! : right[j++]!)
  }
  return merged
}

/** Indexes one shard's rows by their grouped values. The server has told them apart, so the merge must too. */
export function groupsOf<Result extends ShardResult>(
  { rows, fields }: Result,
  combine: NonNullable<MergeOptions['combine']>,
  rules: ValueRules<Result>,
): ReadonlyMap<string, Row> {
  const names = Object.keys(rows[0] ?? {})
  const byName = new Map(fields.map((field) => [field.name, field]))
  const keyOf = (column: string, value: unknown): unknown => {
    // A library that renames columns keeps their order, but an object may hold several of them.
    const isInPlace = names.length === fields.length && (typeof value !== 'object' || value instanceof Date)
    const field = byName.get(column) ?? (isInPlace ? fields[names.indexOf(column)] : undefined)
    return field === undefined ? value : rules.groupKeyOf(value, field)
  }
  const groups = new Map<string, Row>()
  for (const row of rows) {
    const others = Object.entries(row).filter(([column]) => !Object.hasOwn(combine, column))
    groups.set(JSON.stringify(others.map(([column, value]) => keyOf(column, value))), row)
  }
  if (groups.size < rows.length)
    refuseMerge(
      'two different groups look equal in the rows',
      'return every grouped column, and cast JSON and timestamps to text',
    )
  return groups
}

function combineRows<Result extends ShardResult>(
  combine: NonNullable<MergeOptions['combine']>,
  results: readonly Result[],
  rules: ValueRules<Result>,
): Row[] {
  const combiners = Object.entries(combine).map(
    ([column, how]) => [column, combinerFor(column, how, results, rules)] as const,
  )
  const groups = new Map<string, Record<string, unknown>>()
  for (const [name, row] of results.flatMap((result) => [...groupsOf(result, combine, rules)])) {
    const group = groups.get(name)
    if (group === undefined) {
      groups.set(name, { ...row })
      continue
    }
    for (const [column, together] of combiners) {
      // Skip nulls, which is what an aggregate returns on a shard without matching rows.
      const hasBoth = group[column] !== null && row[column] !== null
      group[column] = hasBoth ? together(group, row) : (group[column] ?? row[column])
    }
  }
  return [...groups.values()]
}

function combinerFor<Result extends ShardResult>(
  column: string,
  how: 'sum' | 'min' | 'max',
  results: readonly Result[],
  { comparatorFor }: ValueRules<Result>,
): (one: Row, other: Row) => unknown {
  if (how === 'sum') return (one, other) => add(one[column], other[column])
  const compare = comparatorFor({ column, isDescending: how === 'max' }, results, false)
  return (one, other) => (compare(one, other) <= 0 ? one : other)[column]
}

function add(one: unknown, other: unknown): unknown {
  if (typeof one === 'number' && typeof other === 'number') return one + other
  if (typeof one === 'bigint' && typeof other === 'bigint') return one + other
  return addDecimals(one, other)
}
