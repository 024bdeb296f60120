import { DureError } from '../../foundation/errors.ts'

/** A stored value that is this many steps ahead of every counter was chosen by the application, not generated. */
const GAP_STEPS = 100_000n

/** The state of a sequence or of an `auto_increment` column. */
export interface IdCounter {
  readonly next: bigint
  /** Negative if the counter descends. */
  readonly step: bigint
  /** The last value that the counter may generate. */
  readonly end: bigint
  /** Makes the counter continue after `last`, which is one of its values. It never sets the counter back. */
  skipPast(last: bigint): Promise<void>
  /**
   * Makes the counter generate `offset` plus multiples of `step`. Without `offset`, `step` is a multiple of the present
   * one, and the counter keeps some of its values. Undefined if the server's settings decide the step.
   */
  readonly changeStep: ((step: bigint, offset?: bigint) => Promise<void>) | undefined
}

/** A column whose values one shard generates. */
export interface GeneratedColumn {
  readonly shard: string
  /** `table.column`, or the sequence of an unknown column. It is the same on every shard. */
  readonly name: string
  /** The quoted table. */
  readonly table: string
  /** The quoted column. */
  readonly column: string
  /** Whether its unique keys include the shard key, so that different shards may generate the same values. */
  readonly isScoped: boolean
  /** Whether the column alone is a unique key. */
  readonly isUnique: boolean
  /** Whether the column holds the counter's integers, and the user sees all rows. */
  readonly isSearchable: boolean
  readonly readCounter: () => Promise<IdCounter>
  /**
   * If the server's settings decide the counter's step, makes all writers of the shard use those that `readCounter`
   * reports. Returns whether they may have used others.
   */
  readonly recordSettings?: (() => Promise<boolean>) | undefined
  readonly runSql: (text: string) => Promise<readonly Readonly<Record<string, string | null>>[]>
}

/** Describes a sequence that belongs to no column. A function, a trigger or the application may use it for any. */
export const UNKNOWN_COLUMN = { table: '', column: '', isScoped: false, isUnique: false, isSearchable: false }

/** Classifies a column by the unique keys of its table, each of which is a list of columns. */
export function uniquenessOf(
  column: string,
  shardKey: string,
  keys: readonly (readonly string[])[],
): Pick<GeneratedColumn, 'isScoped' | 'isUnique'> {
  const own = keys.filter((key) => key.includes(column))
  return {
    isScoped: column === shardKey || (own.length > 0 && own.every((key) => key.includes(shardKey))),
    isUnique: own.some((key) => key.length === 1),
  }
}

export function refuseCounter(
  { name, shard }: Pick<GeneratedColumn, 'name' | 'shard'>,
  problem: string,
): never {
  throw new DureError('invalid', `rebalance can't give ${shard} its own values for ${name}: ${problem}`)
}

/** Advances a counter past the values that `others` may have issued, including those of deleted rows. */
export async function passCounters(generated: GeneratedColumn, others: readonly IdCounter[]): Promise<void> {
  const counter = await generated.readCounter()
  const sharing = others.filter((other) => shareRange(counter, other))
  const distance = ahead(counter, farthestOf(counter, sharing))
  // The others may have had a smaller step, so any value before their next one counts as issued.
  if (distance > 0n)
    await skipPast(generated, counter, counter.next + ((distance - 1n) / abs(counter.step)) * counter.step)
}

/** Advances a counter past the values that it would generate although `shards` store them. */
export async function passStoredValues(
  generated: GeneratedColumn,
  shards: readonly GeneratedColumn[],
  others: readonly IdCounter[],
): Promise<void> {
  for (;;) {
    const before = await generated.readCounter()
    const limit = farthestOf(before, others) + before.step * GAP_STEPS
    const found: bigint[] = []
    for (const shard of shards)
      found.push(...(await lastStored(shard, before, reaches(before, limit) ? limit : before.end)))
    if (found.length === 0) return
    const last = found.reduce((one, other) => (ahead(before, one) > ahead(before, other) ? one : other))
    // The shard keeps inserting. A value is not its own only if it is ahead of a counter that is read afterwards.
    const after = await generated.readCounter()
    if (ahead(after, last) < 0n) return
    await skipPast(generated, after, last)
  }
}

/** Advances the sequences of a move's target past the rows that arrived. Only a scoped column can collide with them. */
export async function passArrivedRows(columns: readonly GeneratedColumn[]): Promise<void> {
  for (const column of columns) if (column.isScoped) await passStoredValues(column, [column], [])
}

async function skipPast(generated: GeneratedColumn, counter: IdCounter, last: bigint): Promise<void> {
  if (!reaches(counter, last + counter.step))
    refuseCounter(
      generated,
      `its counter ends at ${counter.end}, and ${last} is taken. Raise its limit, or give it another range`,
    )
  await counter.skipPast(last)
}

/** Returns the last stored value that `counter` would generate up to `end`, if there is one. */
async function lastStored(
  { table, column, isSearchable, runSql }: GeneratedColumn,
  { next, step }: IdCounter,
  end: bigint,
): Promise<readonly bigint[]> {
  if (!isSearchable) return []
  const [low, high, order] = step > 0n ? [next, end, 'desc'] : [end, next, 'asc']
  const rows =
    await runSql(`select ${column} as taken from ${table} where ${column} between ${low} and ${high}
    and mod(cast(${column} as decimal(20)) - (${next}), ${step}) = 0 order by 1 ${order} limit 1`)
  return rows.map(({ taken }) => BigInt(taken!))
}

/** Whether two counters can never generate the same value. */
export const areDisjoint = (one: IdCounter, other: IdCounter): boolean =>
  areInterleaved(one, other) || !shareRange(one, other)

type Progression = Pick<IdCounter, 'next' | 'step'>

/** Whether their steps alone keep two counters from generating the same value. */
export const areInterleaved = (one: Progression, other: Progression): boolean =>
  (one.next - other.next) % greatestCommonDivisor(one.step, other.step) !== 0n

/** Whether a value lies between a counter and its end. An exhausted counter reaches none. */
export const reaches = (counter: IdCounter, value: bigint): boolean =>
  ahead(counter, value) >= 0n && ahead(counter, value) <= ahead(counter, counter.end)

/** Returns the first value from `value` on, in the direction of `step`, that is `offset` plus a multiple of `step`. */
export const alignedTo = (value: bigint, step: bigint, offset: bigint): bigint =>
  value + ((((offset - value) % step) + step) % step)

export const abs = (value: bigint): bigint => (value < 0n ? -value : value)

const shareRange = (one: IdCounter, other: IdCounter): boolean =>
  [one.next, other.next, one.end].some((value) => reaches(one, value) && reaches(other, value))

/** The next value of whichever counter is farthest in the direction of `counter`. */
const farthestOf = (counter: IdCounter, others: readonly IdCounter[]): bigint =>
  others.reduce((far, { next }) => (ahead(counter, next) > ahead(counter, far) ? next : far), counter.next)

/** How far a value lies ahead of a counter, in the counter's direction. */
const ahead = ({ next, step }: IdCounter, value: bigint): bigint => (step > 0n ? value - next : next - value)

const greatestCommonDivisor = (a: bigint, b: bigint): bigint =>
  b === 0n ? a : greatestCommonDivisor(b, a % b)
