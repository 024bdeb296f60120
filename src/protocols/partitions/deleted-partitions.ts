import { text, utf8 } from '../../foundation/bytes.ts'
import type { PartitionMap } from './partition-map.ts'

/**
 * The row with the highest partition ID that had been assigned when a split keyspace was last deleted. IDs up to it are
 * never assigned again, so one that no map names belongs to a deleted keyspace.
 */
export const reservedIdsKey: Uint8Array = utf8('+partitions\0+reserved')

export const decodeReservedIds = (value: Uint8Array | undefined): number =>
  (value && Number(text(value))) || 0

/** The IDs of a map's partitions, of its planned successors, and of all their ancestors. */
export const groupsOfMap = ({ partitions, planned = [] }: PartitionMap): number[] => [
  ...new Set(
    [...partitions, ...planned].flatMap(({ id, parents = [] }) => [
      id,
      ...parents.map((parent) => parent.id),
    ]),
  ),
]
