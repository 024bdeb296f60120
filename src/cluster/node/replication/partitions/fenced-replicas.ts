import { type GroupId, logIndex } from '../../../../foundation/ids.ts'
import { noMembers } from '../../../../protocols/raft/membership.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import { partitionFenced } from '../../watch/watch-errors.ts'
import { type LocatedPartition, locateAncestor } from './located-partition.ts'
import { MAP_LEASE_MS } from './map-lease.ts'
import { SUCCESSOR_TERM } from './partition-splits.ts'
import type { SuccessorCopies } from './successor-copies.ts'

/** By this time after a recovery, no node serves under an older map, even if its clock is a tenth slower. */
const FENCED_AFTER_MS = 1.1 * MAP_LEASE_MS
const RETRY_MS = 100

interface FencedReplicasDependencies {
  readonly runtime: Runtime
  readonly system: Group
  readonly groups: HostedGroups
  readonly copies: SuccessorCopies
  readonly isKnown: (id: GroupId) => boolean
  /** Opens this node's replica of a partition, without starting it. */
  readonly openReplica: (found: LocatedPartition) => Group
  /** Called when a partition is ready to be hosted. */
  readonly begun: (found: LocatedPartition) => void
}

/**
 * Stops this node's replicas of the partitions that a recovery has replaced, and creates the new partition if this node
 * is the chosen survivor. A fenced replica keeps its data until `RetiredPartitions` erases it, so the work can be
 * repeated after a crash, or on another node by a second recovery.
 */
export class FencedReplicas {
  readonly #dependencies: FencedReplicasDependencies
  readonly #stopped = new Map<GroupId, Group>()
  readonly #recovering = new Set<GroupId>()

  constructor(dependencies: FencedReplicasDependencies) {
    this.#dependencies = dependencies
  }

  get(id: GroupId): Group | undefined {
    return this.#stopped.get(id)
  }

  /** Stops this node's replica of the ancestor `id`, if it has one. */
  fence(descendant: LocatedPartition, id: GroupId): void {
    const { groups, isKnown } = this.#dependencies
    this.#recovering.delete(id)
    if (groups.get(id) !== undefined || isKnown(id)) this.#stop(descendant, id)
  }

  /** Creates a recovered partition on its survivor, and calls `begun`. */
  recover(found: LocatedPartition): void {
    const { runtime, system, copies, begun } = this.#dependencies
    const { id, parents } = found.partition
    const lost = parents![0]!
    const { node, source, index } = lost.recovery!
    const replica = this.#stop(found, source ?? lost.id)
    // The chosen replica was erased since the survey. The partition stays unavailable instead of starting empty.
    if (source !== undefined && replica.raft.membership.voters.length === 0) return begun(found)
    this.#recovering.add(id)
    const unlessCancelled = (next: () => void) => (): void => {
      if (this.#recovering.has(id)) next()
    }
    const copyRows = unlessCancelled((): void => {
      replica.applyRemainingLog()
      const copy = copies.of(found, replica)
      if (copy === undefined) return void runtime.timer(RETRY_MS, copyRows)
      const position = {
        index: logIndex(index),
        term: SUCCESSOR_TERM,
        membership: { ...noMembers, voters: [node] },
      }
      copy.finish(replica.stateMachine.timeRow, position, () => begun(found))
    })
    // This flush waits for a snapshot that the replica was installing.
    const settleReplica = unlessCancelled(() => replica.flush(copyRows))
    // A replica that has applied uncommitted entries must never run again, so the map must survive a crash first.
    const persistMap = unlessCancelled(() => system.flush(settleReplica))
    runtime.timer(FENCED_AFTER_MS, persistMap)
  }

  /** Forgets a partition whose data is being erased. */
  forget(id: GroupId): void {
    this.#recovering.delete(id)
    this.#stopped.delete(id)
  }

  close(): void {
    this.#recovering.clear()
  }

  #stop(descendant: LocatedPartition, id: GroupId): Group {
    const { groups, openReplica } = this.#dependencies
    const stopped = this.#stopped.get(id)
    if (stopped !== undefined) return stopped
    const group = groups.get(id) ?? openReplica(locateAncestor(descendant, id))
    group.watches.close(partitionFenced(id))
    group.close()
    groups.remove(id)
    this.#stopped.set(id, group)
    return group
  }
}
