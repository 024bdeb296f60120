/** Values that lie this many steps ahead of a counter are taken to be the range of another shard. */
const RANGE_GAP_STEPS = 100_000n

/** The state of a sequence or of an `auto_increment` column. */
export interface IdCounter {
  readonly next: bigint
  /** Negative if the counter descends. */
  readonly step: bigint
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
  /** The counter, or the reason why it cannot be read. */
  readonly counter: IdCounter | string
  readonly runSql: (text: string) => Promise<readonly Readonly<Record<string, string | null>>[]>
}

/** Reports a column for which several shards may generate the same values. */
type OnOverlap = (column: string, reason?: string) => void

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
  for (const { name, counter: own } of targets) {
    const source = sources.find((each) => each.name === name)
    if (source === undefined) continue
    const other = source.counter
    if (typeof own === 'string') onOverlap(name, own)
    else if (typeof other === 'string') onOverlap(name, other)
    else {
      const last = await lastIssued(source, other, own, isNew)
      const failure = last === undefined ? undefined : await own.skipPast(last)
      const next = last === undefined ? own.next : last + own.step
      if (failure !== undefined || mayOverlap(other, { ...own, next }, isNew)) onOverlap(name, failure)
    }
  }
}

/** After a move's inserts, advances the target's sequences past the rows that arrived, and reports those columns. */
export async function passArrivedRows(
  targets: readonly GeneratedColumn[],
  onOverlap: OnOverlap,
): Promise<void> {
  for (const target of targets) {
    const { name, counter } = target
    if (typeof counter === 'string') onOverlap(name, counter)
    else if (!counter.followsRows) {
      // A sequence that is still at 1 has no range of its own.
      const last = await lastTaken(target, counter, { skipsGaps: abs(counter.next) === 1n })
      if (last !== undefined) onOverlap(name, await counter.skipPast(last))
    }
  }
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
  if (!isNew) return isInterleaved ? lastTaken(source, own, { skipsGaps: false }) : undefined
  // If the source starts further on, its range begins there.
  const isBelowRange =
    !isInterleaved && ahead(own, other.start) > 0n && ahead(own, other.start) <= ahead(own, own.end)
  const end = isBelowRange ? other.start - directionOf(own) : own.end
  const lastRow = await lastTaken(source, { ...own, end }, { skipsGaps: isInterleaved })

  // The source may have had a smaller step, so any value before its next one counts as issued.
  const issued = ahead(own, other.next) - 1n
  const isInRange =
    directionOf(other) === directionOf(own) &&
    other.next !== other.start &&
    issued >= 0n &&
    issued <= ahead(own, end)
  const gap = issued - ahead(own, lastRow ?? own.next - own.step)
  if (!isInRange || gap <= 0n || (!isInterleaved && gap > rangeGapOf(own))) return lastRow
  return own.next + (issued / abs(own.step)) * own.step
}

function mayOverlap(other: IdCounter, own: IdCounter, isNew: boolean): boolean {
  if (areInterleaved(other, own)) return false
  if (own.followsRows) return true
  // The source has counted through the new shard's values, and may have deleted their rows.
  if (isNew && covers(other.start, other.next, own.next)) return true
  const canMeet = covers(own.next, own.end, other.next) || covers(other.next, other.end, own.next)
  return canMeet && abs(other.next - own.next) <= rangeGapOf(own)
}

/**
 * Returns the last value in a column that `counter` would generate. Unless `skipsGaps`, it ignores the values beyond a
 * gap that separates two ranges.
 */
async function lastTaken(
  { table, column, runSql }: GeneratedColumn,
  counter: IdCounter,
  { skipsGaps }: { readonly skipsGaps: boolean },
): Promise<bigint | undefined> {
  const { next, step, end } = counter
  const direction = directionOf(counter)
  const distance = `(cast(${column} as decimal(20)) - (${next})) * (${direction})`
  const takenUpTo = (last: bigint): string => `select ${distance} as distance from ${table}
    where ${column} between ${(step > 0n ? [next, last] : [last, next]).join(' and ')} and mod(${distance}, ${step}) = 0`
  const gap = rangeGapOf(counter)
  const gapEnd = ahead(counter, end) < gap ? end : next + gap * direction
  // Look for a near value first, because every move would otherwise sort all rows of a distant range.
  if (!skipsGaps && (await runSql(`${takenUpTo(gapEnd)} limit 1`)).length === 0) return undefined
  const [found] = await runSql(
    skipsGaps
      ? `select max(distance) as distance from (${takenUpTo(end)}) taken`
      : `select min(distance) as distance from (
          select distance, lead(distance) over (order by distance) as following from (${takenUpTo(end)}) taken
        ) gaps where following is null or following - distance > ${gap}`,
  )
  return found!.distance === null ? undefined : next + BigInt(found!.distance!) * direction
}

/** Whether the steps of two counters keep them from ever generating the same value. */
const areInterleaved = (one: IdCounter, other: IdCounter): boolean =>
  (one.next - other.next) % greatestCommonDivisor(one.step, other.step) !== 0n

const greatestCommonDivisor = (a: bigint, b: bigint): bigint =>
  b === 0n ? a : greatestCommonDivisor(b, a % b)

/** How far a value lies ahead of a counter, in the counter's direction. */
const ahead = (counter: IdCounter, value: bigint): bigint => (value - counter.next) * directionOf(counter)

/** Whether a value lies between two bounds, which may be in either order. */
const covers = (from: bigint, to: bigint, value: bigint): boolean => (value - from) * (value - to) <= 0n

const directionOf = ({ step }: IdCounter): bigint => (step > 0n ? 1n : -1n)
const rangeGapOf = ({ step }: IdCounter): bigint => abs(step) * RANGE_GAP_STEPS
const abs = (value: bigint): bigint => (value < 0n ? -value : value)
