import type { GroupId, LogIndex } from '../../../foundation/ids.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { FeedPosition } from '../../wire/envelope/feed-position.ts'

const START_AGAIN = 'take a cursor, read the range, and watch from that cursor'

export function otherHistory(): ErrorResponse {
  const found = 'the cursor is of another history: of another cluster, or from before a restore'
  return errorResponse('compacted', `${found}; ${START_AGAIN}`)
}

export function tooOld({ index }: FeedPosition, compactedIndex: LogIndex): ErrorResponse {
  const found = `asked for the changes from entry ${index} on, but they are kept from entry ${compactedIndex + 1} on`
  return errorResponse('compacted', `${found}; ${START_AGAIN}`)
}

/** `end`: after all that the leader has applied. */
export function beyondEnd({ index }: FeedPosition, end: FeedPosition): ErrorResponse {
  const found = `asked for the changes from entry ${index} on, but the cluster has come to entry ${end.index - 1} only`
  const why = 'the cursor is of a past that was lost: data were copied back, or a machine was set back'
  return errorResponse('compacted', `${found}; ${why}; ${START_AGAIN}`)
}

/** Of a partition that was split. */
export const allChangesSent = (): ErrorResponse =>
  errorResponse(
    'unsupported',
    'the partition was split, and all its changes were shown: watch those that came from it',
  )

export const reopenWatch = (): ErrorResponse =>
  errorResponse('unavailable', 'what is watched was split: ask whether something is left', {
    retryable: true,
  })

export const nodeCloses = (): ErrorResponse =>
  errorResponse('closed', 'the node is closing: go on at another node', { retryable: true })

/** Of a partition that was split so long ago that nobody has it any more. */
export const partitionGone = (id: GroupId): ErrorResponse =>
  errorResponse(
    'compacted',
    `partition ${id} was split, and its changes are not kept any more: read the keys again, then watch from now`,
  )

export const watchesUnwatchable = (keyspace: string): ErrorResponse =>
  errorResponse(
    'unsupported',
    `the watch includes keys of ${keyspace}, which is kept by quorums or by a primary and cannot be watched: watch a range without that keyspace`,
  )

export const watchesSplit = (keyspace: string): ErrorResponse =>
  errorResponse(
    'unsupported',
    `the watch includes keys of ${keyspace}, which is split over partitions: give that keyspace a watch of its own, from a program that is up to date`,
  )
