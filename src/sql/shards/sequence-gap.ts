/** Values that lie this many steps ahead of a sequence are taken to be the range of another shard. */
const RANGE_GAP_STEPS = 100_000

/** An ascending sequence. The numbers are decimal strings. */
export interface Sequence {
  /** A value that it has just generated. */
  readonly current: string
  readonly step: string
  readonly max: string
}

/**
 * Builds a query for `value`, the last value of `column` that the sequence must skip so as not to collide with moved
 * rows, or null. A sequence that started at 1 just now has no range of its own, and skips every value.
 */
export function lastTakenSql(table: string, column: string, { current, step, max }: Sequence): string {
  const taken = `select ${column} as id from ${table}
    where ${column} > ${current} and ${column} <= ${max} and mod(${column}, ${step}) = mod(${current}, ${step})`
  if (current === '1') return `select max(id) as value from (${taken}) taken`
  return `select nullif(min(id), ${current}) as value from (
    select id, lead(id) over (order by id) as following from (${taken} union all select ${current}) taken
  ) gaps where following is null or following - id > ${BigInt(step) * BigInt(RANGE_GAP_STEPS)}`
}
