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
import { FailedEvents } from './storage/failed-events.ts'
import { type GroupRows, partsOf } from './storage/group-rows.ts'
import { decodeRetry } from './storage/retry-rows.ts'
import { decodeMarks } from './storage/stored-marks.ts'

interface LoadOptions {
  readonly health: GroupHealth
  readonly doneRowsMax: number
  readonly hasRetryRows: boolean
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
  { health, doneRowsMax, hasRetryRows, hasMarks }: LoadOptions,
): Promise<readonly LoadedSlot[] | undefined> {
  const bySlot = async (range: KeyRange, options?: RangeOptions): Promise<Map<number, StoredRow>> => {
    const found = new Map<number, StoredRow>()
    for await (const row of store.range(range, options)) {
      const [section, ...rest] = partsOf(row.key)
      found.set(Number(section === 'progress' ? rest[1] : rest[0]), row)
    }
    return found
  }
  const [positions, checkpoints, failures, anyDone, markRows] = await Promise.all([
    bySlot(rows.positions),
    bySlot(rows.checkpoints),
    bySlot(rows.allFailures),
    bySlot(rows.allDone, { limit: 1 }),
    hasMarks ? bySlot(rows.allMarks) : undefined,
  ])
  if (!slots.every((slot) => positions.has(slot))) return undefined
  const doneEnds = await Promise.all(
    slots.map((slot) => (anyDone.size > 0 ? DoneRows.end(store, rows, slot) : [])),
  )

  /**
   * Decodes a row that can be ignored if it is malformed, because losing it only causes redeliveries or extra attempts.
   */
  const optional = <Value>(row: StoredRow | undefined, decode: (row: StoredRow) => Value) => {
    try {
      return row && decode(row)
    } catch (error) {
      health.report({ kind: 'failed', error, summary: 'ignores a malformed row' })
      return undefined
    }
  }
  const failed = slots.map(
    (slot) =>
      optional(failures.get(slot), FailedEvents.decode) ??
      new FailedEvents(rows.failures(slot), [], failures.has(slot)),
  )
  await Promise.all(slots.map((slot, i) => forgetEndedReplays(store, rows, slot, failed[i]!)))
  for await (const row of hasRetryRows ? store.range(rows.retries) : []) {
    const own = failed[slots.indexOf(Number(partsOf(row.key)[2]))]
    const retry = own && optional(row, decodeRetry)
    if (retry !== undefined) own!.restore(retry.event, retry.failure)
  }
  const marks = distinctMarks(
    [...(markRows?.values() ?? [])].flatMap((row) => optional(row, decodeMarks) ?? []),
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
      checkpoint: optional(checkpoints.get(slot), decodeCheckpoint) ?? empty,
      doneRows: new DoneRows(doneEnds[i]!, doneRowsMax),
      failures: failed[i]!,
      marks,
    }
  })
}

/** An owner that lost the slot just after a replay had ended has left its attempt counts behind. No offset passes them. */
async function forgetEndedReplays(
  store: KeyValueStore,
  rows: GroupRows,
  slot: number,
  failures: FailedEvents,
): Promise<void> {
  for (const event of failures.replayed) {
    const { exists } = await store.get(rows.replay(slot, event))
    if (!exists) failures.delete(event)
  }
}
