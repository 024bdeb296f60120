import { text } from '../../../../foundation/bytes.ts'
import type { EpochMark, EventLog, LogExtent, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { earlier, isAtLeast, later, positionToText } from '../../../../ports/event-log/position.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  StoredRow,
} from '../../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../../ports/key-value/limits.ts'
import { type Checkpoint, decodeCheckpoint, decodePosition } from '../storage/checkpoint.ts'
import { type GroupRows, partsOf, SLOTS } from '../storage/group-rows.ts'
import { decodeMarks } from '../storage/stored-marks.ts'

const NEVER = Number.POSITIVE_INFINITY

export interface Move {
  readonly store: KeyValueStore
  readonly log: EventLog
  readonly rows: GroupRows
  /**
   * Where all slots go. `retained` passes the expired events, and so does `same`, which accepts a mirror of the topic.
   * `intact` only returns to where the log was truncated.
   */
  readonly to: LogPosition | 'retained' | 'same' | 'intact'
  readonly call: CallOptions
}

export interface MovePlan {
  readonly extent: LogExtent
  readonly logId: string | undefined
  /** The position of the slot that is furthest behind, and the end of all progress, before the move. */
  readonly first: LogPosition
  readonly last: LogPosition
  readonly isReplaced: boolean
  /** The topic has a new id, under which the group keeps its offsets. */
  readonly isMirror: boolean
  /** For each partition, the offset from which the log may have other events than the group has read, or infinity. */
  readonly reusedFrom: LogPosition
  /** For each partition, the offset from which events are handled again, or infinity. */
  readonly repeatFrom: LogPosition
  readonly slots: readonly { readonly position: LogPosition; readonly checkpoint: Checkpoint | undefined }[]
}

/** Compares a group's rows with its log, and computes the rows that it has after a move. It writes nothing. */
export async function planMove({ store, log, rows, to, call }: Move): Promise<MovePlan> {
  const bySlot = async <Value>(range: KeyRange, decode: (row: StoredRow) => Value) => {
    const found = new Map<number, Value | undefined>()
    for await (const row of store.range(range, call))
      found.set(Number(partsOf(row.key)[2]), unlessMalformed(row, decode))
    return found
  }
  const [positions, checkpoints, marks, recorded, replaced] = await Promise.all([
    bySlot(rows.positions, decodePosition),
    bySlot(rows.checkpoints, decodeCheckpoint),
    bySlot<readonly EpochMark[]>(rows.allMarks, decodeMarks),
    store.get(rows.logId, call),
    store.get(rows.replaced, call),
  ])
  if (positions.size < SLOTS) refuseArgument(`the ${rows.where} does not exist`, 'see "dure topic list"')
  if (typeof to === 'string' && [...positions.values()].includes(undefined))
    refuseArgument(`the ${rows.where} has a malformed position`, 'move it to the start, the end or a time')
  const recordedId = recorded.value === undefined ? '' : text(recorded.value)
  const logId = await log.history?.idOf(rows.topic)
  if (log.history !== undefined && logId === undefined && recordedId !== '')
    refuseArgument(
      `the topic ${rows.topic} no longer exists in Kafka`,
      'check the brokers, or create the topic first',
    )
  // The end is read after the rows, so a running member cannot have passed it.
  const extent = await log.extent(rows.topic, { ...call, allowPartial: typeof to === 'string' })
  const { start, end } = extent
  const known = [...positions.values()].map((position) => position ?? [])
  const last = [...known, ...[...checkpoints.values()].map((each) => each?.next ?? [])].reduce(later)
  const seen = [...marks.values()]
    .flatMap((each) => each ?? [])
    .filter(({ partition }) => end[partition] !== NEVER)
  const truncations = (await log.history?.truncations(rows.topic, seen)) ?? []
  const hasNewId = logId !== undefined && recordedId !== '' && logId !== recordedId
  if (to === 'same' && !isAtLeast(end, last))
    refuseArgument(
      `the ${rows.where} is at ${positionToText(last)}, but the topic ends at ${positionToText(end)}`,
      'move it to the start or to a time',
    )
  const isMirror = to === 'same' && hasNewId
  // A group that has kept its offsets under a new id may be on a mirror, unless they do not fit.
  const isReplaced =
    to !== 'intact' &&
    to !== 'same' &&
    (hasNewId || (replaced.exists && (to !== 'retained' || !isAtLeast(end, last))))
  const reusedFrom = end.map((offset, partition) => {
    if (isReplaced) return 0
    const lost = truncations.filter((each) => each.partition === partition)
    if (lost.length > 0) return Math.min(...lost.map((each) => each.offset))
    // Without a leader epoch to tell where the log differs, all of it may.
    return to !== 'intact' && (last[partition] ?? 0) > offset ? 0 : NEVER
  })
  const moved = (position: LogPosition): LogPosition => {
    const intact = earlier(position, reusedFrom).slice(0, end.length)
    return to === 'intact' ? intact : later(intact, start)
  }
  const slots = Array.from({ length: SLOTS }, (_, slot) => {
    if (typeof to !== 'string') return { position: to, checkpoint: undefined }
    const checkpoint = checkpoints.get(slot)
    return {
      position: moved(positions.get(slot)!),
      checkpoint: checkpoint && mapCheckpoint(checkpoint, moved),
    }
  })
  const repeatFrom = typeof to === 'string' ? reusedFrom : earlier(to, reusedFrom)
  return {
    extent,
    logId,
    first: known.reduce(earlier),
    last,
    isReplaced,
    isMirror,
    reusedFrom,
    repeatFrom,
    slots,
  }
}

export const hasReusedOffsets = ({ reusedFrom }: MovePlan): boolean =>
  reusedFrom.some((offset) => offset !== NEVER)

function mapCheckpoint(checkpoint: Checkpoint, moved: (position: LogPosition) => LogPosition): Checkpoint {
  const next = moved(checkpoint.next)
  const behind = [...checkpoint.behind].map(([key, position]) => [key, moved(position)] as const)
  return { next, behind: new Map(behind.filter(([, position]) => !isAtLeast(position, next))) }
}

/** Members report malformed rows. A move replaces them. */
function unlessMalformed<Value>(row: StoredRow, decode: (row: StoredRow) => Value): Value | undefined {
  try {
    return decode(row)
  } catch {
    return undefined
  }
}
