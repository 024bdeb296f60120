import type { Group } from '../../../cluster/node/group/group.ts'
import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { PartitionMap } from '../../../protocols/partitions/partition-map.ts'
import { REPLICATION_FACTOR } from '../../../protocols/partitions/place-partitions.ts'
import { applyPlannedSplits } from '../../../protocols/partitions/planned-splits.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'

/**
 * Checks every partition map: each key belongs to exactly one partition, and each partition's replicas are on distinct
 * nodes. A partition id always refers to the same key range, and is never reused.
 */
export class PartitionMaps implements Invariant {
  readonly name = 'one partition for each key'
  /** The newest partition maps that any node has applied. */
  readonly maps = new Map<string, PartitionMap>()
  readonly #systems = new Map<NodeId, Group>()
  readonly #ranges = new Map<GroupId, string>()
  readonly #retired = new Set<GroupId>()
  #newest = 0

  reloaded(node: NodeId, group: Group): void {
    if (group.id === 0) this.#systems.set(node, group)
  }

  restarted(node: NodeId): void {
    this.#systems.delete(node)
  }

  applied(node: NodeId, group: GroupId, { index }: Entry): void {
    if (group !== 0 || index <= this.#newest) return
    this.#newest = index
    for (const [keyspace, map] of this.#systems.get(node)?.stateMachine.keyspaces.maps ?? []) {
      if (this.maps.get(keyspace) === map) continue
      this.maps.set(keyspace, map)
      for (const { parents = [] } of map.partitions) for (const { id } of parents) this.#retired.add(id)
      this.#check(keyspace, map)
      this.#check(keyspace, applyPlannedSplits(map))
    }
  }

  #check(keyspace: string, { partitions }: PartitionMap): void {
    for (const [i, { id, from, members }] of partitions.entries()) {
      const broken = (what: string) => new BrokenInvariant(this.name, `partition ${id} ${what}`)
      const range = JSON.stringify([keyspace, from, partitions[i + 1]?.from])
      const before = this.#ranges.get(id) ?? range
      this.#ranges.set(id, range)
      if (i === 0 ? from !== '' : from <= partitions[i - 1]!.from) throw broken(`is out of order: ${range}`)
      if (before !== range) throw broken(`had ${before}, and has ${range}`)
      if (this.#retired.has(id)) throw broken('was split, and serves again')
      if (new Set(members).size < members.length || members.length > REPLICATION_FACTOR)
        throw broken(`is placed on nodes ${members}`)
    }
  }
}
