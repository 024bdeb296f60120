import { assert } from '../../foundation/assert.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { type GroupId, groupId, type NodeId } from '../../foundation/ids.ts'
import { SLOTS } from '../placement/place-slots.ts'
import { hasMembers, type Partition, type PartitionMap } from './partition-map.ts'
import { applyPlannedSplits } from './planned-splits.ts'
import { characters, listRoutingKey, type SplitRule, slotRoutingKey } from './split-rule.ts'

/** Nodes that keep each partition, where there are as many: one may be lost at any time, and one more later. */
export const REPLICATION_FACTOR = 3

/** What a new keyspace is to be like. */
export interface PartitioningOptions extends SplitRule {
  /** For `ring`. */
  readonly partitions?: number
  /** For `range`: where a new partition begins, as the keys order. */
  readonly at?: readonly string[]
}

/**
 * The map of a new keyspace. Of the nodes that are there, those with the fewest partitions take the next one, and of these the one
 * that leads the fewest should lead it. `maps` are all that there are. Only one node ever computes this, and stores the result.
 */
export function placePartitions(
  wish: PartitioningOptions,
  nodes: readonly NodeId[],
  maps: Iterable<PartitionMap>,
  drained: readonly NodeId[] = [],
): PartitionMap {
  assert(nodes.length > 0, 'there is a node to keep partitions')
  const before = [...maps].flatMap((map) => applyPlannedSplits(map).partitions)
  const load = new Load(eligibleNodes(nodes, drained), before)
  let lastId = before.reduce((last, { id }) => Math.max(last, id), 0)
  const partitions = startKeysOf(wish).map((from): Partition => {
    const members = load.byLeadership(load.lightest(REPLICATION_FACTOR, []), drained)
    load.add(members)
    return { id: groupId(++lastId), from, founders: members, members }
  })
  const { split, until, lists } = wish
  return { rule: { split, ...(until && { until }), ...(lists && { lists }) }, partitions }
}

/**
 * The map of a keyspace after some nodes came or went: partitions leave those that are not among `voters`, and get others while they have
 * fewer than they should. They leave `drained` ones as far as others are left. Undefined when all is as it should be. Nothing moves without need.
 */
export function replaceNodes(
  map: PartitionMap,
  voters: readonly NodeId[],
  maps: Iterable<PartitionMap>,
  drained: readonly NodeId[] = [],
): PartitionMap | undefined {
  const nodes = eligibleNodes(voters, drained)
  const load = new Load(
    nodes,
    [...maps].flatMap(({ partitions }) => partitions),
  )
  let isChanged = false
  const replaced = (partition: Partition): Partition => {
    const kept = partition.members.filter((node) => nodes.includes(node))
    const coming = load.lightest(REPLICATION_FACTOR - kept.length, kept)
    const all = [...kept, ...coming]
    const leader = partition.members[0]!
    const mayLead = !drained.includes(leader) || all.every((node) => drained.includes(node))
    const members = kept[0] === leader && mayLead ? all : load.byLeadership(all, drained)
    if (members.join() === partition.members.join()) return partition
    isChanged = true
    load.add(partition.members, -1)
    load.add(members)
    return { ...partition, members, reason: replacementReason(partition, voters, drained) }
  }
  const partitions = map.partitions.map(replaced)
  const planned = map.planned?.map((successor) => {
    // It follows its parent where both had the same nodes, so that no rows are copied twice.
    const at = map.partitions.findIndex(({ id }) => id === successor.parents![0]!.id)
    const isFollowing =
      partitions[at] !== map.partitions[at] && hasMembers(successor, map.partitions[at]!.members)
    const { members } = partitions[at]!
    return isFollowing ? { ...successor, members, founders: members } : replaced(successor)
  })
  return isChanged && nodes.length > 0 ? { ...map, partitions, ...(planned && { planned }) } : undefined
}

function replacementReason(
  { members }: Partition,
  voters: readonly NodeId[],
  drained: readonly NodeId[],
): string {
  const node = members.find((found) => !voters.includes(found) || drained.includes(found))
  if (node === undefined) return `it had ${members.length} of ${REPLICATION_FACTOR} copies`
  return `node ${node} was ${voters.includes(node) ? 'drained' : 'removed'}`
}

/** Drained nodes count only where the others are too few for all copies; then the latest, which still have theirs. */
function eligibleNodes(nodes: readonly NodeId[], drained: readonly NodeId[]): readonly NodeId[] {
  const others = nodes.filter((node) => !drained.includes(node))
  const spare = drained.filter((node) => nodes.includes(node))
  return [...others, ...spare].slice(0, Math.max(REPLICATION_FACTOR, others.length))
}

/** The nodes of a partition in a cluster that is made from a backup: partitions follow each other around. */
export function nodesAfterRestore(id: GroupId, nodes: readonly NodeId[]): readonly NodeId[] {
  return Array.from(
    { length: Math.min(REPLICATION_FACTOR, nodes.length) },
    (_, i) => nodes[(id - 1 + i) % nodes.length]!,
  )
}

/** A map on the nodes of such a cluster. Splits that were only planned are given up. */
export const mapAfterRestore = (
  { planned: _, ...map }: PartitionMap,
  nodes: readonly NodeId[],
): PartitionMap => ({
  ...map,
  partitions: map.partitions.map(({ isPinned: _, reason: __, ...partition }): Partition => {
    const members = nodesAfterRestore(partition.id, nodes)
    return { ...partition, founders: members, members }
  }),
})

/** How many partitions each node has, and should lead. */
class Load {
  readonly #kept: Map<NodeId, number>
  readonly #led: Map<NodeId, number>

  constructor(nodes: readonly NodeId[], partitions: readonly Partition[]) {
    this.#kept = new Map(nodes.map((node) => [node, 0]))
    this.#led = new Map(this.#kept)
    for (const { members } of partitions) this.add(members)
  }

  /** Nodes of a partition, the one that should lead it first. */
  add(members: readonly NodeId[], by = 1): void {
    for (const node of members) increase(this.#kept, node, by)
    if (members[0] !== undefined) increase(this.#led, members[0], by)
  }

  lightest(count: number, except: readonly NodeId[]): NodeId[] {
    const others = [...this.#kept].filter(([node]) => !except.includes(node))
    return others
      .sort(([a, keptA], [b, keptB]) => keptA - keptB || a - b)
      .slice(0, Math.max(0, count))
      .map(([node]) => node)
  }

  byLeadership(nodes: readonly NodeId[], drained: readonly NodeId[]): NodeId[] {
    const rank = (node: NodeId): number => (drained.includes(node) ? 1 : 0)
    return [...nodes].sort((a, b) => rank(a) - rank(b) || this.#led.get(a)! - this.#led.get(b)! || a - b)
  }
}

function increase(counts: Map<NodeId, number>, node: NodeId, by: number): void {
  const count = counts.get(node)
  if (count !== undefined) counts.set(node, count + by)
}

/** Where the partitions begin. */
function startKeysOf({ split, lists = {}, partitions = 1, at = [] }: PartitioningOptions): readonly string[] {
  switch (split) {
    case 'ring':
      return Array.from({ length: partitions }, (_, i) =>
        i === 0 ? '' : slotRoutingKey(Math.round((i * SLOTS) / partitions)),
      )
    case 'range':
      return ['', ...at.map((cut) => characters(utf8(cut))).sort()]
    case 'directory':
      return ['']
    case 'list':
      return Array.from({ length: Object.keys(lists).length + 1 }, (_, i) =>
        i === 0 ? '' : listRoutingKey(i),
      )
  }
}
