/** Values that lie this many steps ahead of a counter are taken to be the range of another shard. */
const RANGE_GAP_STEPS = 100_000n

/** The state of a sequence or of an `auto_increment` column. */
export interface IdCounter {
  readonly next: bigint
  /** Negative if the counter descends. */
  readonly step: bigint
  /** `restart with` does not change it, so the counter need not have generated the values from here to `next`. */
  readonly start: bigint
  /** The last value that the counter may generate. */
  readonly end: bigint
  /** Whether the server advances the counter past every inserted row, so that a move does not keep ranges apart. */
  readonly followsRows: boolean
  /** Makes the counter continue after `last`. Returns the reason if it cannot. */
  skipPast(last: bigint): Promise<string | undefined>
}

/** A column whose values one shard generates. */
export interface GeneratedColumn {
  /** `table.column`, for messages. */
  readonly name: string
  /** The quoted table. */
  readonly table: string
  /** The quoted column. */
  readonly column: string
  /** Returns the counter, or the reason why it cannot be read. */
  readonly readCounter: () => Promise<IdCounter | string>
  readonly runSql: (text: string) => Promise<readonly Readonly<Record<string, string | null>>[]>
}

/** Reports a column for which several shards may generate the same values. */
type OnOverlap = (column: string, reason?: string) => void

/** Calls `use` with the generated columns of each table of a shard. They are valid until it returns. */
export type UseColumns = (
  shard: string,
  use: (columns: readonly GeneratedColumn[]) => Promise<void>,
) => Promise<void>

/**
 * Before a move, advances the target's counters past the values that the source has issued, and reports the columns
 * whose values may still repeat. `isNew` says that the target owns no slots, so that nothing uses its counters.
 */
export async function passSourceCounters(
  sources: readonly GeneratedColumn[],
  targets: readonly GeneratedColumn[],
  isNew: boolean,
  onOverlap: OnOverlap,
): Promise<void> {
  for (const { name, readCounter } of targets) {
    const source = sources.find((each) => each.name === name)
    if (source === undefined) continue
    const [own, other] = [await readCounter(), await source.readCounter()]
    if (typeof own === 'string') onOverlap(name, own)
    else if (typeof other === 'string') onOverlap(name, other)
    else {
      const last = await lastIssued(source, other, own, isNew)
      const failure = last === undefined ? undefined : await own.skipPast(last)
      // Counters that have ranges never need to pass each other's values.
      const isShared = last === undefined ? mayMeet(own, other) : !areInterleaved(own, other)
      if (failure !== undefined || isShared) onOverlap(name, failure)
    }
  }
}

/** After a move's inserts, advances the target's sequences past the rows that arrived, and reports those columns. */
export async function passArrivedRows(
  targets: readonly GeneratedColumn[],
  onOverlap: OnOverlap,
): Promise<void> {
  for (const target of targets) {
    const { name, readCounter } = target
    const before = await readCounter()
    if (typeof before === 'string') onOverlap(name, before)
    else if (!before.followsRows) {
      const found = await lastStored(target, before, hasNoRange(before) ? before.end : nearEndOf(before))
      if (found === undefined) continue
      // The target keeps inserting. A value is not its own only if it is ahead of a counter that is read afterwards.
      const after = await readCounter()
      if (typeof after === 'string') onOverlap(name, after)
      else if (ahead(after, found) >= 0n)
        onOverlap(name, await after.skipPast(await lastBeforeGap(target, { ...after, next: found })))
    }
  }
}

/** Reports the columns for which a shard may soon generate a value that another one generates or stores. */
export async function compareShards(
  shards: readonly string[],
  useColumns: UseColumns,
  onOverlap: OnOverlap,
): Promise<void> {
  const counters: { readonly shard: string; readonly name: string; readonly counter: IdCounter }[] = []
  const othersOf = (shard: string, name: string): readonly IdCounter[] =>
    counters.filter((each) => each.name === name && each.shard !== shard).map(({ counter }) => counter)
  for (const shard of shards)
    await useColumns(shard, async (columns) => {
      for (const { name, readCounter } of columns) {
        const counter = await readCounter()
        if (typeof counter === 'string') onOverlap(name, counter)
        else {
          if (othersOf(shard, name).some((other) => mayMeet(counter, other))) onOverlap(name)
          counters.push({ shard, name, counter })
        }
      }
    })
  for (const shard of shards)
    await useColumns(shard, async (columns) => {
      for (const { name, table, column, runSql } of columns) {
        const upcoming = othersOf(shard, name).map((other) => generatesSql(column, other, nearEndOf(other)))
        if (upcoming.length === 0) continue
        const found = await runSql(`select 1 from ${table} where ${upcoming.join(' or ')} limit 1`)
        if (found.length > 0) onOverlap(name, `${shard} stores values that another shard has yet to generate`)
      }
    })
}

/** Returns the last value that `own` must skip because the source has issued or stores it. */
async function lastIssued(
  source: GeneratedColumn,
  other: IdCounter,
  own: IdCounter,
  isNew: boolean,
): Promise<bigint | undefined> {
  const isInterleaved = areInterleaved(other, own)
  // The source keeps issuing ids between moves. Following it gains nothing, and can cost a table lock each time.
  if (!isNew) return isInterleaved ? lastTaken(source, own) : undefined
  // If the source starts further on, its range begins there.
  const isBelowRange = !isInterleaved && other.start !== own.next && reaches(own, other.start)
  const range = isBelowRange ? { ...own, end: other.start - directionOf(own) } : own
  const distance = ahead(own, other.next)
  const passesCounter =
    directionOf(other) === directionOf(own) &&
    distance > 0n &&
    reaches(range, other.next) &&
    (isInterleaved || hasNoRange(own) || distance <= rangeGapOf(own))
  if (!passesCounter) return lastTaken(source, range)
  // The source may have had a smaller step, so any value before its next one counts as issued.
  const last = own.next + ((distance - 1n) / abs(own.step)) * own.step
  return (await lastTaken(source, { ...range, next: last + own.step })) ?? last
}

/** Whether two counters may generate the same value before either has crossed a gap between ranges. */
function mayMeet(one: IdCounter, other: IdCounter): boolean {
  if (areInterleaved(one, other)) return false
  if (one.followsRows) return true
  const canMeet = [one.next, other.next].some((value) => reaches(one, value) && reaches(other, value))
  return canMeet && abs(one.next - other.next) <= rangeGapOf(one)
}

/** Returns the last stored value that `counter` would generate before it reaches a gap between ranges. */
async function lastTaken(generated: GeneratedColumn, counter: IdCounter): Promise<bigint | undefined> {
  // Look for a near value first, because every move would otherwise sort all rows of a distant range.
  const near = await lastStored(generated, counter, nearEndOf(counter))
  return near === undefined ? undefined : lastBeforeGap(generated, { ...counter, next: near })
}

/** Returns the last stored value that `counter` would generate, up to `end`. */
async function lastStored(
  { table, column, runSql }: GeneratedColumn,
  counter: IdCounter,
  end: bigint,
): Promise<bigint | undefined> {
  const [found] = await runSql(
    `select max(${distanceSql(column, counter)}) as distance from ${table} where ${generatesSql(column, counter, end)}`,
  )
  return found!.distance === null ? undefined : counter.next + BigInt(found!.distance!) * directionOf(counter)
}

/** Follows the stored values from `counter.next`, which is one of them, to the first gap between ranges. */
async function lastBeforeGap(
  { table, column, runSql }: GeneratedColumn,
  counter: IdCounter,
): Promise<bigint> {
  const [found] = await runSql(`select min(distance) as distance from (
    select distance, lead(distance) over (order by distance) as following from (
      select ${distanceSql(column, counter)} as distance from ${table} where ${generatesSql(column, counter, counter.end)}
      union all select 0
    ) taken
  ) gaps where following is null or following - distance > ${rangeGapOf(counter)}`)
  return counter.next + BigInt(found!.distance!) * directionOf(counter)
}

const distanceSql = (column: string, counter: IdCounter): string =>
  `(cast(${column} as decimal(20)) - (${counter.next})) * (${directionOf(counter)})`

/** Builds the condition that `counter` would generate the value of a column, up to `end`. */
function generatesSql(column: string, counter: IdCounter, end: bigint): string {
  const { next, step } = counter
  const bounds = step > 0n ? [next, end] : [end, next]
  return `(${column} between ${bounds.join(' and ')} and mod(${distanceSql(column, counter)}, ${step}) = 0)`
}

/** Whether the steps of two counters keep them from ever generating the same value. */
const areInterleaved = (one: IdCounter, other: IdCounter): boolean =>
  (one.next - other.next) % greatestCommonDivisor(one.step, other.step) !== 0n

const greatestCommonDivisor = (a: bigint, b: bigint): bigint =>
  b === 0n ? a : greatestCommonDivisor(b, a % b)

/** A sequence that is still at 1 was not given a range, and `auto_increment` cannot keep one. */
const hasNoRange = ({ next, followsRows }: IdCounter): boolean => followsRows || abs(next) === 1n

/** How far a value lies ahead of a counter, in the counter's direction. */
const ahead = (counter: IdCounter, value: bigint): bigint => (value - counter.next) * directionOf(counter)

/** Whether a value lies between a counter and its end. An exhausted counter reaches none. */
const reaches = (counter: IdCounter, value: bigint): boolean =>
  ahead(counter, value) >= 0n && ahead(counter, value) <= ahead(counter, counter.end)

/** The last value that is too near a counter to belong to another range. */
function nearEndOf(counter: IdCounter): bigint {
  const value = counter.next + counter.step * RANGE_GAP_STEPS
  return reaches(counter, value) ? value : counter.end
}

const directionOf = ({ step }: IdCounter): bigint => (step > 0n ? 1n : -1n)
const rangeGapOf = ({ step }: IdCounter): bigint => abs(step) * RANGE_GAP_STEPS
const abs = (value: bigint): bigint => (value < 0n ? -value : value)
