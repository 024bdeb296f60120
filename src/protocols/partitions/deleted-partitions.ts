import { text, utf8 } from '../../foundation/bytes.ts'
import type { PartitionMap } from './partition-map.ts'

/**
 * The key of the row that reserves the IDs of deleted partitions. Deleting a partitioned keyspace sets the row to the
 * highest partition ID assigned so far, and IDs up to that value are never reused. A reserved ID that is in no
 * partition map therefore belongs to a deleted keyspace.
 */
export const reservedIdsKey: Uint8Array = utf8('+partitions\0+reserved')

export const decodeReservedIds = (value: Uint8Array | undefined): number =>
  (value && Number(text(value))) || 0

/**
 * Returns the Raft group IDs that a partition map refers to: its partitions, the new partitions of planned splits, and
 * all partitions that they were split from.
 */
export const groupsOfMap = ({ partitions, planned = [] }: PartitionMap): number[] => [
  ...new Set(
    [...partitions, ...planned].flatMap(({ id, parents = [] }) => [
      id,
      ...parents.map((parent) => parent.id),
    ]),
  ),
]
