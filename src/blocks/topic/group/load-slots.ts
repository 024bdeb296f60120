import { distinctMarks } from '../../../ports/event-log/epoch-marks.ts'
import type { LogPosition } from '../../../ports/event-log/event-log.ts'
import type {
  KeyRange,
  KeyValueStore,
  RangeOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import type { GroupHealth } from './group-health.ts'
import type { SlotStart } from './slot.ts'
import { decodeCheckpoint, decodePosition } from './storage/checkpoint.ts'
import { DoneRows } from './storage/done-rows.ts'
import { decodeFailedEvent, deleteIfUnchanged, FailedEvents } from './storage/failed-events.ts'
import { type GroupRows, partsOf } from './storage/group-rows.ts'
import { decodeMarks } from './storage/stored-marks.ts'

interface LoadOptions {
  readonly health: GroupHealth
  readonly doneRowsMax: number
  readonly hasMarks: boolean
}

/**
 * The stored progress of a slot (virtual partition), or the error if its committed offsets are malformed. A slot with
 * malformed offsets is not consumed, because guessing them could skip events or repeat confirmed ones.
 */
export type LoadedSlot = SlotStart | { readonly malformed: unknown }

/**
 * Reads the stored progress of the slots (virtual partitions) that a member has just acquired. Returns undefined if the
 * group was deleted.
 */
export async function loadSlots(
  store: KeyValueStore,
  rows: GroupRows,
  slots: readonly number[],
  { health, doneRowsMax, hasMarks }: LoadOptions,
): Promise<readonly LoadedSlot[] | undefined> {
  const bySlot = async (range: KeyRange, options?: RangeOptions): Promise<Map<number, StoredRow>> => {
    const found = new Map<number, StoredRow>()
    for await (const row of store.range(range, options)) found.set(Number(partsOf(row.key)[2]), row)
    return found
  }
  const [positions, checkpoints, failures, anyDone, markRows] = await Promise.all([
    bySlot(rows.positions),
    bySlot(rows.checkpoints),
    loadFailures(store, rows, slots, health),
    bySlot(rows.allDone, { limit: 1 }),
    hasMarks ? bySlot(rows.allMarks) : undefined,
  ])
  if (!slots.every((slot) => positions.has(slot))) return undefined
  const doneEnds = await Promise.all(
    slots.map((slot) => (anyDone.size > 0 ? DoneRows.end(store, rows, slot) : [])),
  )
  const marks = distinctMarks(
    [...(markRows?.values() ?? [])].flatMap((row) => optional(health, row, decodeMarks) ?? []),
  )
  return slots.map((slot, i) => {
    const row = positions.get(slot)!
    let position: LogPosition
    try {
      position = decodePosition(row)
    } catch (malformed) {
      return { malformed }
    }
    // Treat a malformed checkpoint as empty rather than absent, so that a later commit replaces or deletes its row.
    const empty = checkpoints.has(slot) ? { next: [], behind: new Map() } : undefined
    return {
      position,
      row: { key: row.key, version: row.version },
      checkpoint: optional(health, checkpoints.get(slot), decodeCheckpoint) ?? empty,
      doneRows: new DoneRows(doneEnds[i]!, doneRowsMax),
      failures: failures.get(slot)!,
      marks,
    }
  })
}

/** Decodes a row that can be ignored if it is malformed, because losing it only causes redeliveries or extra attempts. */
function optional<Value>(
  health: GroupHealth,
  row: StoredRow | undefined,
  decode: (row: StoredRow) => Value,
): Value | undefined {
  try {
    return row && decode(row)
  } catch (error) {
    health.report({ kind: 'failed', error, summary: 'ignores a malformed row' })
    return undefined
  }
}

/** Also deletes the rows that nothing else would: malformed ones, and those of replays that ended just as their owner lost the slot. */
async function loadFailures(
  store: KeyValueStore,
  rows: GroupRows,
  slots: readonly number[],
  health: GroupHealth,
): Promise<ReadonlyMap<number, FailedEvents>> {
  const bySlot = new Map(slots.map((slot) => [slot, new FailedEvents()]))
  let replays: ReadonlySet<number> | undefined
  const readReplays = async (): Promise<ReadonlySet<number>> =>
    new Set(await Array.fromAsync(store.range(rows.replays, { valueBytesMax: 0 }), ({ version }) => version))
  for await (const row of store.range(rows.allFailed)) {
    const failed = optional(health, row, decodeFailedEvent)
    if (failed !== undefined && !bySlot.has(failed.slot)) continue
    const hasEnded = failed?.replay !== undefined && !(replays ??= await readReplays()).has(failed.replay)
    if (failed === undefined || hasEnded) await deleteIfUnchanged(store, row)
    else bySlot.get(failed.slot)!.set(failed)
  }
  return bySlot
}
