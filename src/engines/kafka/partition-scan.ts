import type { BatchHeader } from './fetch-response.ts'
import { IS_CONTROL, IS_TRANSACTIONAL } from './records.ts'

/** A marker's key has a version and a type, each of two bytes. */
const [MARKER_TYPE_AT, COMMIT] = [2, 1]

/** Records of one partition, the last of which is before `end`. `timeMs` is the time of the oldest. */
export interface Run {
  readonly end: number
  readonly count: number
  readonly timeMs: number | undefined
}

export function joinRuns(left: Run | undefined, right: Run | undefined): Run | undefined {
  if (left === undefined || right === undefined) return left ?? right
  const timeMs = left.timeMs === undefined ? right.timeMs : Math.min(left.timeMs, right.timeMs ?? left.timeMs)
  return { end: Math.max(left.end, right.end), count: left.count + right.count, timeMs }
}

/** Finds the committed records among a partition's batches, from its last stable offset on. */
export class PartitionScan {
  /** The offset of the first batch that has not been added. */
  next: number
  #committed: Run | undefined
  /** The records of each producer's open transaction. */
  readonly #open = new Map<bigint, Run | undefined>()
  #firstAtMs: number | undefined

  constructor(lastStableOffset: number) {
    this.next = lastStableOffset
  }

  get hasCommitted(): boolean {
    return this.#committed !== undefined
  }

  add({ firstOffset, lastOffsetDelta, attributes, producerId, maxTimestamp, records }: BatchHeader): void {
    this.next = Number(firstOffset) + lastOffsetDelta + 1
    // Compaction stops at the last stable offset, so every offset of the batch has a record.
    const run = { end: this.next, count: lastOffsetDelta + 1, timeMs: Number(maxTimestamp) }
    this.#firstAtMs ??= run.timeMs
    if (attributes & IS_CONTROL) {
      const isCommit = records[0]?.key?.readInt16BE(MARKER_TYPE_AT) === COMMIT
      if (isCommit) this.#committed = joinRuns(this.#committed, this.#open.get(producerId))
      this.#open.delete(producerId)
    } else if (attributes & IS_TRANSACTIONAL)
      this.#open.set(producerId, joinRuns(this.#open.get(producerId), run))
    else this.#committed = joinRuns(this.#committed, run)
  }

  /** Offsets that the scan has not reached count as committed, because they may be. */
  committedUpTo(highWatermark: number): Run | undefined {
    if (this.next >= highWatermark) return this.#committed
    const rest = { end: highWatermark, count: highWatermark - this.next, timeMs: this.#firstAtMs }
    return joinRuns(this.#committed, rest)
  }
}
