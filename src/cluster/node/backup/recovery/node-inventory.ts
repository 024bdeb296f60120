import { groupId, type NodeId } from '../../../../foundation/ids.ts'
import type { KeyspaceSettings } from '../../../../ports/cluster/keyspace-settings.ts'
import type { PrimaryPlacement } from '../../../../ports/cluster/primary-settings.ts'
import type { PartitionMap } from '../../../../protocols/partitions/partition-map.ts'
import { SLOTS } from '../../../../protocols/placement/place-slots.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { placementOf } from '../../../client/rings.ts'
import type { Recovered } from '../../group/startup/recover.ts'
import { storageDefaults } from '../../options/node-options.ts'
import { ownedRangeOf } from '../../replication/primary/owned-range.ts'
import { ReplicaTable } from '../../replication/quorum/replica-table.ts'
import { PartitionKeyRange } from '../../state-machine/catalog/owned-key-range.ts'
import { StoppedGroup } from './stopped-group.ts'
import { rowSources } from './surviving-partitions.ts'

/**
 * Describes how much of a keyspace one node holds. Used for keyspaces stored outside the system group (Raft group 0).
 */
export interface KeyspaceInventory {
  readonly name: string
  readonly kind: 'split' | 'primary' | 'quorum' | 'counter' | 'set'
  /** The fraction (0 to 1) of the keyspace's partitions or hash ring that this node was actively replicating. */
  readonly share: number
  /** Describes the data of the keyspace that this node lacks. Absent if `share` is 1. */
  readonly missing?: MissingData
  /**
   * How up to date this node's replicas are, for comparison with other nodes. Maps each group ID to the log index of
   * the group's last write. For a leaderless keyspace, the only entry is `keys`: the key count, including tombstones.
   */
  readonly progress: Readonly<Record<string, number>>
}

export interface MissingData {
  readonly state: 'incomplete' | 'empty'
  readonly reason: string
}

export interface Inventory {
  readonly keyspaces: KeyspaceInventory[]
  /** The partitions of which this node has no data, each formatted as 'keyspace id'. */
  readonly lostPartitions: string[]
  /** The partitions whose data this node has, and that it will serve alone after the recovery. */
  readonly partitions: StoppedGroup[]
  /**
   * All primary-replica keyspaces. After the recovery, this node serves them alone. If the node had no replica of a
   * keyspace, that keyspace's `group` has no data.
   */
  readonly primaries: {
    readonly name: string
    readonly placement: PrimaryPlacement
    readonly group: StoppedGroup
  }[]
}

interface SurveyedNode {
  readonly runtime: Runtime
  readonly recovered: Recovered
  readonly clusterId: string
  readonly self: NodeId
  readonly system: StoppedGroup
}

/** Opens every group of a stopped node and determines what it holds of each keyspace. Changes nothing on disk. */
export function takeInventory(node: SurveyedNode): Inventory {
  const { keyspaces } = node.system.stateMachine
  const inventory: Inventory = { keyspaces: [], lostPartitions: [], partitions: [], primaries: [] }
  for (const [name, map] of keyspaces.maps) addPartitions(inventory, node, name, map)
  for (const name of keyspaces.primaries.settings.keys()) {
    const placement = keyspaces.primaries.placementOf(name)
    if (placement !== undefined) addPrimary(inventory, node, name, placement)
    // The keyspace was still being created, so it has no writes.
    else inventory.keyspaces.push({ name, kind: 'primary', share: 1, progress: {} })
  }
  if (keyspaces.all.size > 0) {
    const { runtime, recovered } = node
    const copies = new ReplicaTable(
      { runtime, log: recovered.log, storage: storageDefaults },
      recovered.copies,
    )
    for (const [name, settings] of keyspaces.all)
      inventory.keyspaces.push(leaderlessHolding(node, name, settings, copies.sumsOf(name).size.keys))
    copies.close()
  }
  inventory.keyspaces.sort((left, right) => (left.name < right.name ? -1 : 1))
  return inventory
}

function addPartitions(inventory: Inventory, node: SurveyedNode, name: string, map: PartitionMap): void {
  const { recovered, self } = node
  const lost: number[] = []
  const outdated: number[] = []
  const progress: Record<string, number> = {}
  const partitions = map.partitions.map((partition) => ({ keyspace: name, map, partition }))
  for (const source of rowSources(recovered, partitions)) {
    const { id, founders, parents } = source.partition
    const successors = source.successors.map(({ partition }) => partition.id)
    const found = recovered.restore(id, founders.includes(self) && parents === undefined ? founders : [])
    // A group without voters has no data: this node never had the partition's rows, or discarded them after a move.
    if (found.state.applied.membership.voters.length === 0) {
      lost.push(...successors)
      continue
    }
    const group = new StoppedGroup(found, node.clusterId, new PartitionKeyRange(id, name, source.map))
    const { voters, votersOutgoing } = group.content.membership
    if (![...voters, ...votersOutgoing].includes(self)) outdated.push(...successors)
    progress[id] = group.stateMachine.feed.lastIndex
    inventory.partitions.push(group)
  }
  inventory.lostPartitions.push(...lost.map((id) => `${name} ${id}`))
  const share = 1 - (lost.length + outdated.length) / partitions.length
  const reason = [
    ...(lost.length > 0 ? [`no replica of ${listPartitions(lost)}`] : []),
    ...(outdated.length > 0 ? [`an outdated replica of ${listPartitions(outdated)}`] : []),
  ].join(', and ')
  const state = lost.length === partitions.length ? 'empty' : 'incomplete'
  const missing = { state, reason: `node ${self} has ${reason}` } as const
  inventory.keyspaces.push({ name, kind: 'split', share, progress, ...(share < 1 && { missing }) })
}

const listPartitions = (ids: readonly number[]): string =>
  `partition${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`

function addPrimary(
  inventory: Inventory,
  node: SurveyedNode,
  name: string,
  placement: PrimaryPlacement,
): void {
  const { recovered, self } = node
  const found = recovered.restore(groupId(placement.group), [self])
  const group = new StoppedGroup(found, node.clusterId, ownedRangeOf(name))
  const lastWrite = group.stateMachine.feed.lastIndex
  const { lastIndex } = group.content
  // Detect a replica that was still being rebuilt after a failover. It lacks writes, although it is listed as in sync.
  const isRebuilding = lastIndex < (placement.beginnings.at(-1)?.index ?? 0)
  const isCurrent =
    placement.inStep.includes(self) && !isRebuilding && (lastIndex > 0 || placement.epoch === 0)
  const others = placement.inStep.filter((copy) => copy !== self)
  const elsewhere =
    others.length === 0 ? '' : ` (replicas: node${others.length > 1 ? 's' : ''} ${others.join(', ')})`
  const missing: MissingData =
    lastWrite === 0
      ? { state: 'empty', reason: `node ${self} has no replica${elsewhere}` }
      : { state: 'incomplete', reason: `the replica on node ${self} was out of date${elsewhere}` }
  inventory.primaries.push({ name, placement, group })
  inventory.keyspaces.push({
    name,
    kind: 'primary',
    share: isCurrent ? 1 : 0,
    progress: { [placement.group]: lastWrite },
    ...(!isCurrent && { missing }),
  })
}

function leaderlessHolding(
  { self, system }: SurveyedNode,
  name: string,
  { copies, type }: KeyspaceSettings,
  keys: number,
): KeyspaceInventory {
  // While replicas move after a membership change, only the members from before the change are known to have complete
  // data, so compute the node's share from those.
  const members = system.stateMachine.keyspaces.stableMembers?.ring ?? system.content.membership.voters.join()
  const ring = placementOf(members)
  const own = ring.nodes.findIndex((node) => node.name === String(self))
  const slots = ring
    .tables(Math.min(copies, ring.nodes.length))
    .reduce((sum, table) => sum + table.filter((node) => node === own).length, 0)
  const share = slots / SLOTS
  const missing: MissingData =
    keys === 0
      ? { state: 'empty', reason: `node ${self} has none of its keys` }
      : {
          state: 'incomplete',
          reason: `node ${self} replicates ${Math.floor(share * 100)}% of its key range`,
        }
  return { name, kind: type ?? 'quorum', share, progress: { keys }, ...(share < 1 && { missing }) }
}
