import { compareBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { GroupId, NodeId } from '../../foundation/ids.ts'
import { characters, isOneLocality, routingKey, type SplitRule } from './split-rule.ts'

/**
 * A part of a keyspace that has a Raft group of its own. Neither its id nor where it begins and ends ever changes, and no id is
 * used twice: so whoever knows a partition knows it for good, whatever became of the map.
 */
export interface Partition {
  readonly id: GroupId
  /** The first place in the order of the keys (`routingKey`) that is its own; it ends where the next one begins. */
  readonly from: string
  /** The voters that it began with, by which all of them begin alike. */
  readonly founders: readonly NodeId[]
  /** The nodes that should keep it now. The first one should lead. */
  readonly members: readonly NodeId[]
  /** It was placed by hand, so a rebalance leaves it where it is. */
  readonly isPinned?: boolean
  /** Why Dure chose these members. Left out when it has never moved, or was moved by hand. */
  readonly reason?: string
  /** The partitions that it came from by being split, the last one first. It begins where that one was sealed. */
  readonly parents?: readonly Ancestor[]
}

/** A partition that was split. */
export interface Ancestor extends Pick<Partition, 'id' | 'founders'> {
  /** Its successors have begun everywhere, and nobody has it any more. */
  readonly isGone?: boolean
}

/** Where the keys of one keyspace lie. */
export interface PartitionMap {
  readonly rule: SplitRule
  /** An entry of the first group's log shortly before the first map. A watch from before it has seen nothing of the partitions. */
  readonly wholeUntil?: number
  /** In order. The first one begins at '', so every key lies in exactly one. */
  readonly partitions: readonly Partition[]
  /** Successors whose rows are being copied while their parents still serve (`planned-splits.ts`). Left out when there are none. */
  readonly planned?: readonly Partition[]
}

/** The partition that a key lies in. The key follows the name of its keyspace, and begins at `start` of `bytes`. */
export function partitionOf({ rule, partitions }: PartitionMap, bytes: Uint8Array, start = 0): Partition {
  return partitions[partitionIndexAt(partitions, routingKey(rule, bytes, start))]!
}

/** The partitions that a range of keys may have a part in, in the order of the map. `to` undefined means to the end. */
export function partitionsIn(
  map: PartitionMap,
  from: Uint8Array,
  to: Uint8Array | undefined,
): readonly Partition[] {
  const { rule, partitions } = map
  if (to !== undefined && compareBytes(from, to) >= 0) return []
  if (isOneLocality(rule, from, to)) return [partitionOf(map, from)]
  // Only by range do neighbours lie side by side.
  if (rule.split !== 'range') return partitions
  const first = partitionIndexAt(partitions, routingKey(rule, from))
  const end = to && characters(to)
  return partitions.slice(first).filter((partition, i) => i === 0 || !end || partition.from < end)
}

/** Whether these are the very nodes that should keep a partition. */
export const hasMembers = ({ members }: Partition, nodes: readonly number[]): boolean =>
  new Set(nodes).size === members.length && members.every((node) => nodes.includes(node))

/** A map in which a partition that was split is whole, as when it began. */
export function mapBeforeSplit(map: PartitionMap, parent: GroupId): PartitionMap {
  const partitions = map.partitions.flatMap((partition, i): Partition[] => {
    if (!descendsFrom(partition, parent)) return [partition]
    if (i > 0 && descendsFrom(map.partitions[i - 1]!, parent)) return []
    const [own, ...earlier] = partition.parents!.slice(
      partition.parents!.findIndex(({ id }) => id === parent),
    )
    const { id, founders } = own!
    const whole = { id, founders, members: founders, from: partition.from }
    return [earlier.length === 0 ? whole : { ...whole, parents: earlier }]
  })
  return { ...map, partitions }
}

const descendsFrom = ({ parents }: Partition, parent: GroupId): boolean =>
  parents?.some(({ id }) => id === parent) === true

/** The first partition of those that came from one which was split: it has what belongs to no key, such as the ends of transactions. */
export const firstSuccessorIn = (map: PartitionMap, parent: GroupId): Partition | undefined =>
  map.partitions.find((partition) => descendsFrom(partition, parent))

/** The place of the last partition that begins at or before it. */
function partitionIndexAt(partitions: readonly Partition[], routing: string): number {
  let low = 0
  let high = partitions.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (partitions[middle]!.from <= routing) low = middle
    else high = middle - 1
  }
  return low
}

export const encodeMap = (map: PartitionMap): Uint8Array => utf8(JSON.stringify(map))

/** Undefined for bytes that are no map. */
export function decodeMap(bytes: Uint8Array): PartitionMap | undefined {
  try {
    const found = JSON.parse(text(bytes)) as PartitionMap
    const isMap = found.partitions[0]?.from === '' && typeof found.rule.split === 'string'
    return isMap ? found : undefined
  } catch {
    return undefined
  }
}
