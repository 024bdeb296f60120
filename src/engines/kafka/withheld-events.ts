import type { RecordsBatch } from '@platformatic/kafka'
import type { WithheldEvents } from '../../ports/event-log/event-log.ts'
import { IS_CONTROL, IS_TRANSACTIONAL } from './records.ts'

/** A marker's key has a version and a type, each of two bytes. */
const [MARKER_TYPE_AT, COMMIT] = [2, 1]

/** Records of one partition, the last of which is before `end`. */
export interface Run {
  readonly partition: number
  readonly end: number
  readonly count: number
  readonly timeMs: number | undefined
}

/**
 * Finds the committed records among the batches of an uncommitted fetch, from a partition's last stable offset (`from`)
 * to its high watermark (`to`). Offsets that the fetch has not reached count as committed, because they may be.
 */
export function committedRuns(
  batches: Iterable<RecordsBatch>,
  { partition, from, to }: Record<'partition' | 'from' | 'to', number>,
): readonly Run[] {
  const committed: Run[] = []
  const open = new Map<bigint, Run[]>()
  let next = from
  let firstAtMs: number | undefined
  for (const { firstOffset, lastOffsetDelta, attributes, producerId, maxTimestamp, records } of batches) {
    if (firstOffset >= to) break
    next = Number(firstOffset) + lastOffsetDelta + 1
    const run = { partition, end: next, count: records.length, timeMs: Number(maxTimestamp) }
    firstAtMs ??= run.timeMs
    if (attributes & IS_CONTROL) {
      const isCommit = records[0]?.key?.readInt16BE(MARKER_TYPE_AT) === COMMIT
      if (isCommit) for (const each of open.get(producerId) ?? []) committed.push(each)
      open.delete(producerId)
    } else if (!(attributes & IS_TRANSACTIONAL)) committed.push(run)
    else if (open.has(producerId)) open.get(producerId)!.push(run)
    else open.set(producerId, [run])
  }
  if (next < to) committed.push({ partition, end: to, count: to - next, timeMs: firstAtMs })
  return committed
}

/** Sums up the runs of a topic. Returns undefined if there are none. */
export function withheldEventsOf(runs: readonly Run[], partitions: number): WithheldEvents | undefined {
  if (runs.length === 0) return undefined
  const end = new Array<number>(partitions).fill(0)
  let count = 0
  let oldestAtMs: number | undefined
  for (const run of runs) {
    end[run.partition] = Math.max(end[run.partition]!, run.end)
    count += run.count
    if (run.timeMs !== undefined) oldestAtMs = Math.min(oldestAtMs ?? run.timeMs, run.timeMs)
  }
  return { end, count, oldestAtMs }
}
