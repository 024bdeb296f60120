import { type ConsistencyLevel, majorityOf, type Settings } from './options.ts'

const LOCAL_LEVELS: Partial<Record<ConsistencyLevel, 'localOne' | 'localQuorum' | 'localSerial'>> = {
  one: 'localOne',
  quorum: 'localQuorum',
  serial: 'localSerial',
}

/** The driver's name for a level. With `localQuorum`, only `overlappingLevel` yields one that has no local form. */
export const driverLevel = ({ localQuorum }: Settings, level: ConsistencyLevel) =>
  (localQuorum && LOCAL_LEVELS[level]) || level

function countOf(level: ConsistencyLevel, replicas: number): number {
  const majority = majorityOf(replicas)
  return { one: 1, two: 2, three: 3, quorum: majority, serial: majority, all: replicas }[level]
}

/**
 * The level of a read in a keyspace whose replication factor may have been raised above `copies`. If W + R > N held
 * for `copies`, the read queries enough replicas for it to hold still.
 */
export function overlappingLevel(
  { levels, copies }: Settings,
  level: ConsistencyLevel,
  replicas: number,
): ConsistencyLevel {
  if (levels === undefined) return level
  const overlaps = (read: ConsistencyLevel, count: number): boolean =>
    countOf(levels.write, count) + countOf(read, count) > count
  if (!overlaps(level, copies) || overlaps(level, replicas)) return level
  return overlaps('quorum', replicas) ? 'quorum' : 'all'
}
