import { logIndex } from '../../../foundation/ids.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'
import { ChangeBatch, changeSizeBytes, compareFeedPositions } from '../../wire/envelope/change-batch.ts'
import type { FeedPosition } from '../../wire/envelope/feed-position.ts'
import { BATCH_BYTES_MAX } from './feed-chunks.ts'

/** Splits all changes of one range up to `upTo` into batches that each fit in a message. */
export function cutIntoBatches(changes: readonly WireChange[], upTo: FeedPosition): readonly ChangeBatch[] {
  const batches: ChangeBatch[] = []
  let first = 0
  let sizeBytes = 0
  for (let i = 0; i < changes.length; i++) {
    sizeBytes += changeSizeBytes(changes[i]!)
    if (sizeBytes < BATCH_BYTES_MAX || i === changes.length - 1) continue
    const { version, ordinal } = changes[i]!
    batches.push(new ChangeBatch(changes.slice(first, i + 1), { index: logIndex(version), ordinal }))
    first = i + 1
    sizeBytes = 0
  }
  batches.push(new ChangeBatch(first === 0 ? changes : changes.slice(first), upTo))
  return batches
}

/** The number of changes at or before a position. */
export function countUpTo(changes: readonly WireChange[], position: FeedPosition): number {
  let low = 0
  let high = changes.length
  while (low < high) {
    const middle = (low + high) >> 1
    const { version, ordinal } = changes[middle]!
    if (compareFeedPositions({ index: logIndex(version), ordinal }, position) <= 0) low = middle + 1
    else high = middle
  }
  return low
}
