import { refuseDuplicateIds } from './duplicate-ids.ts'
import {
  abs,
  areDisjoint,
  areInterleaved,
  type GeneratedColumn,
  type IdCounter,
  passCounters,
  passStoredValues,
  reaches,
  refuseCounter,
} from './id-counters.ts'
import { changedKeys } from './misplaced-rows.ts'
import type { ShardDialect } from './shard-dialect.ts'
import { type ShardMap, SLOTS, type SlotMove } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

interface Roles {
  /** The shards that own slots, and so may be generating values. */
  readonly owners: ReadonlySet<string>
  /** The shards that are about to gain slots. */
  readonly targets: ReadonlySet<string>
}

interface ShardCounter extends IdCounter {
  readonly generated: GeneratedColumn
}

/**
 * Makes sure that no shard generates an id that another one generates or has issued, or throws. It precedes the moves.
 * Each change is safe on its own, so the next call continues after a crash. DESIGN.md has the steps.
 */
export async function separateIds(
  dialect: ShardDialect,
  map: ShardMap,
  tables: ShardTables,
  moves: readonly SlotMove[],
): Promise<void> {
  const roles = { owners: new Set(map.slots), targets: new Set(moves.map(({ to }) => to)) }
  const shards = dialect.shards.filter((shard) => roles.owners.has(shard) || roles.targets.has(shard))
  // An application may call `rebalance` at every start, which must not read all ids.
  const isScanDue = moves.length > 0 || Object.keys(changedKeys(tables, map.scanned)).length > 0
  const connect = async (index: number, found: readonly GeneratedColumn[]): Promise<void> => {
    if (index < shards.length)
      return dialect.useGenerated(shards[index]!, tables, (own) => connect(index + 1, [...found, ...own]))
    const groups = [...Map.groupBy(found, ({ name }) => name).values()].filter(({ length }) => length > 1)
    const suspects: GeneratedColumn[][] = []
    for (const columns of groups) {
      const hadOverlap = await separateColumn(columns, roles)
      if (hadOverlap || isScanDue) suspects.push(columns)
    }
    // This comes last, so that no more duplicates arise while the user repairs these.
    await refuseDuplicateIds(suspects)
  }
  if (shards.length > 1) await connect(0, [])
}

/** Returns whether the counters of shards in use overlapped. */
async function separateColumn(
  columns: readonly GeneratedColumn[],
  { owners, targets }: Roles,
): Promise<boolean> {
  const isScoped = columns.every((column) => column.isScoped)
  if (isScoped && targets.size === 0) return false
  const changed = isScoped ? [] : [...(await interleave(columns, owners)), ...(await recordSettings(columns))]
  const haveOwnersOverlapped = changed.some(({ shard }) => owners.has(shard))
  const counters = await readCounters(columns)
  for (const column of columns) {
    const { shard } = column
    if (isScoped && !targets.has(shard)) continue
    const others = counters.filter(({ generated }) => generated !== column)
    if (isScoped || haveOwnersOverlapped || !owners.has(shard)) await passCounters(column, others)
    if (!isScoped) await passStoredValues(column, columns, others)
  }
  return haveOwnersOverlapped
}

/** Makes the writers follow the settings that were found disjoint, and returns the columns for which they are new. */
async function recordSettings(columns: readonly GeneratedColumn[]): Promise<readonly GeneratedColumn[]> {
  const changed: GeneratedColumn[] = []
  for (const column of columns) if (await column.recordSettings?.()) changed.push(column)
  return changed
}

/** Gives each counter that overlaps another one its own offset, and returns the columns of those counters. */
async function interleave(
  columns: readonly GeneratedColumn[],
  owners: Roles['owners'],
): Promise<readonly GeneratedColumn[]> {
  const isOwner = ({ generated }: ShardCounter) => Number(owners.has(generated.shard))
  // Prefer to keep the counters that are in use, and then those with a large step, which leave room for others.
  const counters = (await readCounters(columns))
    .filter((counter) => reaches(counter, counter.next))
    .sort((one, other) => isOwner(other) - isOwner(one) || Number(abs(other.step) - abs(one.step)))
  let kept: ShardCounter[] = []
  const overlapping: ShardCounter[] = []
  for (const counter of counters) {
    if (kept.every((other) => areDisjoint(counter, other))) kept.push(counter)
    else overlapping.push(counter)
  }
  for (const counter of overlapping) {
    checkInterleavable(counter, kept)
    const columnsKept = kept.map(({ generated }) => generated)
    if (freeOffsetOf(counter, kept) === undefined) {
      // With twice its step, a counter generates half of its former values, so it stays disjoint from the others.
      const donor = kept.reduce((one, other) => (abs(other.step) < abs(one.step) ? other : one))
      await (donor.changeStep ?? refuseSettings(donor, counter))(2n * donor.step)
      kept = await readCounters(columnsKept)
    }
    const { step, next } = freeOffsetOf(counter, kept) ?? refuseRanges(counter, kept)
    await counter.changeStep!(step, next)
    kept = await readCounters([...columnsKept, counter.generated])
  }
  return overlapping.map(({ generated }) => generated)
}

function checkInterleavable(counter: ShardCounter, kept: readonly ShardCounter[]): void {
  if (counter.changeStep === undefined)
    refuseSettings(counter, kept.find((other) => !areDisjoint(counter, other))!)
  const hasOtherRange = (one: ShardCounter) =>
    one.step * counter.step < 0n || kept.some((other) => other !== one && !areInterleaved(one, other))
  if (kept.some(hasOtherRange)) refuseRanges(counter, kept)
}

/** Returns the progression with the smallest step in use that shares no value with any of `kept`. */
function freeOffsetOf(
  counter: IdCounter,
  kept: readonly IdCounter[],
): Pick<IdCounter, 'next' | 'step'> | undefined {
  for (const { step } of kept.toSorted((one, other) => Number(abs(one.step) - abs(other.step))))
    for (let i = 0n; i < abs(step) && i < 2 * SLOTS; i++) {
      const candidate = { step, next: counter.next + i }
      if (kept.every((other) => areInterleaved(candidate, other))) return candidate
    }
  return undefined
}

async function readCounters(columns: readonly GeneratedColumn[]): Promise<ShardCounter[]> {
  const counters: ShardCounter[] = []
  for (const generated of columns) counters.push({ ...(await generated.readCounter()), generated })
  return counters
}

function refuseSettings({ generated, step }: ShardCounter, other: ShardCounter): never {
  return refuseCounter(
    generated,
    `with auto_increment_increment = ${step} and its offset, it generates the same ids as ${other.generated.shard}. Give all servers the same auto_increment_increment, at least the number of shards, and each its own auto_increment_offset, with "set global" and in their configuration files. Or include the shard key in the column's unique keys`,
  )
}

function refuseRanges({ generated, next, end }: ShardCounter, kept: readonly ShardCounter[]): never {
  const ranges = kept.map((other) => `${other.generated.shard} has ${other.next} to ${other.end}`)
  return refuseCounter(
    generated,
    `its sequence has the range ${next} to ${end}, and ${ranges.join(', ')}. Give it a separate range with "restart with" and "maxvalue"`,
  )
}
