import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { type GroupId, groupId } from '../../foundation/ids.ts'
import { SLOTS } from '../placement/place-slots.ts'
import { type Partition, type PartitionMap, partitionOf } from './partition-map.ts'
import { routingKey, slotRoutingKey } from './split-rule.ts'

/** Where to split: at a key of a range, or a partition of a ring in its middle. */
export type KeyspaceCut = { readonly at: string } | { readonly partition: number }

/** The map with two partitions in place of one. `lastId` is the largest that was ever given. Throws `invalid` for a cut that is none. */
export function splitPartition(map: PartitionMap, cut: KeyspaceCut, lastId: GroupId): PartitionMap {
  const { partition, from } = 'at' in cut ? splitPointAt(map, cut.at) : middleSplitPoint(map, cut.partition)
  return withSuccessors(map, partition, [from], lastId)
}

/** The map of a directory in which the keys with a beginning have a partition of their own, and that partition. Throws `invalid`. */
export function isolatePrefix(
  before: PartitionMap,
  beginning: string,
  lastId: GroupId,
): { readonly map: PartitionMap; readonly partition: Partition } {
  const { split, until = '/' } = before.rule
  if (split !== 'directory')
    refuse(
      `the keyspace is split by ${split}, and only a directory has places`,
      'move a whole partition (dure keyspace move)',
    )
  const key = utf8(beginning)
  const from = routingKey(before.rule, key)
  if (from === '' || from.length > PREFIX_BYTES_MAX || beginning.slice(0, -1).includes(until))
    refuse(
      `the beginning is ${JSON.stringify(beginning)}`,
      `give what stands before the first ${until}, 1 to ${PREFIX_BYTES_MAX} bytes`,
    )
  // No text lies between these two.
  const cuts = [from, `${from}\0`].filter((cut) => before.partitions.every((found) => found.from !== cut))
  const map = cuts.length === 0 ? before : withSuccessors(before, partitionOf(before, key), cuts, lastId)
  return { map, partition: partitionOf(map, key) }
}

/** Throws `invalid` when the map has none with this id. */
export const partitionById = ({ partitions }: PartitionMap, id: number): Partition =>
  partitions.find((found) => found.id === id) ??
  refuse(`there is no partition ${id}`, `it has ${partitions.map((found) => found.id).join(', ')}`)

function withSuccessors(
  map: PartitionMap,
  parent: Partition,
  cuts: readonly string[],
  lastId: GroupId,
): PartitionMap {
  const parents = [{ id: parent.id, founders: parent.founders }, ...(parent.parents ?? [])]
  const successors = [parent.from, ...cuts].map((from, i): Partition => {
    // Another node should lead each: the work of one leader was too much.
    const members = [...parent.members.slice(i), ...parent.members.slice(0, i)]
    return { id: groupId(lastId + 1 + i), from, founders: members, members, parents }
  })
  return { ...map, partitions: map.partitions.flatMap((found) => (found === parent ? successors : found)) }
}

const PREFIX_BYTES_MAX = 256

const advice = {
  ring: 'name a partition',
  range: 'say at which key',
  list: 'each list is one partition',
  directory: 'give a beginning its own place (dure keyspace place)',
} as const

interface SplitPoint {
  readonly partition: Partition
  /** The place where the second one begins. */
  readonly from: string
}

function splitPointAt(map: PartitionMap, at: string): SplitPoint {
  if (map.rule.split !== 'range') {
    refuse(
      `the keyspace is split by ${map.rule.split}, and was asked to be split at a key`,
      advice[map.rule.split],
    )
  }
  const partition = partitionOf(map, utf8(at))
  const from = routingKey(map.rule, utf8(at))
  if (at === '' || from === partition.from) {
    refuse(`partition ${partition.id} begins at ${JSON.stringify(at)} already`, 'give another key')
  }
  return { partition, from }
}

function middleSplitPoint(map: PartitionMap, id: number): SplitPoint {
  if (map.rule.split !== 'ring') {
    refuse(
      `the keyspace is split by ${map.rule.split}, whose partitions have no middle`,
      advice[map.rule.split],
    )
  }
  const partition = partitionById(map, id)
  const position = map.partitions.indexOf(partition)
  const first = position === 0 ? 0 : Number.parseInt(partition.from, 16)
  const next = map.partitions[position + 1]
  const end = next === undefined ? SLOTS : Number.parseInt(next.from, 16)
  if (end - first < 2) refuse(`partition ${id} has one slot of the ring`, 'split another one')
  return { partition, from: slotRoutingKey(Math.floor((first + end) / 2)) }
}

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}
