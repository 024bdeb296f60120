import { DureError } from '../../../../foundation/errors.ts'
import { groupBy } from '../../../../foundation/group-by.ts'
import type { GroupId } from '../../../../foundation/ids.ts'
import {
  firstSuccessorIn,
  type Partition,
  type PartitionMap,
} from '../../../../protocols/partitions/partition-map.ts'
import { applyPlannedSplits } from '../../../../protocols/partitions/planned-splits.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { FrozenTable, Table } from '../../../storage/table/table.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../host/hosted-groups.ts'
import { PartitionKeyRange } from '../../state-machine/owned-key-range.ts'
import { isSuccessorRow } from '../../state-machine/successor-rows.ts'
import type { LocatedPartition } from './located-partition.ts'
import { SuccessorCopy } from './successor-copy.ts'

const POLL_INTERVAL_MS = 20

interface SuccessorCopiesDependencies {
  readonly runtime: Runtime
  readonly system: Group
  readonly groups: HostedGroups
  readonly tableOf: (id: GroupId) => Table
  /** Commits a map to replace the one that this node has applied. Does nothing if that one is outdated. */
  readonly propose: (keyspace: string, map: PartitionMap) => void
}

/**
 * The successor tables that this node is filling. Copying starts when a split is planned, and the parent's leader
 * applies the plan once its own copies are ready.
 */
export class SuccessorCopies {
  readonly #dependencies: SuccessorCopiesDependencies
  readonly #copies = new Map<GroupId, SuccessorCopy>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(dependencies: SuccessorCopiesDependencies) {
    this.#dependencies = dependencies
  }

  /** Called when the map may have new plans. */
  follow(): void {
    const { runtime, system } = this.#dependencies
    const plans = () =>
      [...system.stateMachine.keyspaces.maps].filter(([, { planned }]) => planned !== undefined)
    if (this.#isClosed || plans().length === 0) return
    this.#timer ??= runtime.timer(POLL_INTERVAL_MS, () => {
      this.#timer = undefined
      for (const [keyspace, map] of plans()) {
        for (const [parent, successors] of groupBy(map.planned!, ({ parents }) => parents![0]!.id))
          this.#prepare(keyspace, applyPlannedSplits(map, parent), parent, successors)
      }
      this.follow()
    })
  }

  /** The copy for a successor, started now if necessary. Undefined while readers use all of the parent's views. */
  of({ keyspace, map, partition: { id } }: LocatedPartition, parent: Group): SuccessorCopy | undefined {
    const running = this.#copies.get(id)
    if (running?.isCancelled === false) return running
    const view = viewOf(parent)
    if (view === undefined) return undefined
    const { runtime, tableOf } = this.#dependencies
    const ownedRange = new PartitionKeyRange(id, keyspace, map)
    const isFirstSuccessor = firstSuccessorIn(map, parent.id)?.id === id
    const isOwn = (key: Uint8Array): boolean => isSuccessorRow(key, ownedRange, isFirstSuccessor)
    const copy = new SuccessorCopy({ runtime, parent: parent.table, view, table: tableOf(id), isOwn })
    this.#copies.set(id, copy)
    return copy
  }

  /** Drops the copy, because the successor is hosted or gone. */
  forget(id: GroupId): void {
    this.#copies.get(id)?.cancel()
    this.#copies.delete(id)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const id of this.#copies.keys()) this.forget(id)
  }

  #prepare(keyspace: string, map: PartitionMap, id: GroupId, successors: readonly Partition[]): void {
    const { groups, propose, tableOf } = this.#dependencies
    const parent = groups.get(id)
    // After a restart, this node applies old maps again, whose plans it may already have completed.
    if (successors.some((found) => tableOf(found.id).position.index > 0)) return
    if (parent === undefined || parent.stateMachine.ownedRange.isSealed) return
    if (!parent.raft.membership.voters.includes(parent.raft.id)) return
    const copies = successors.map((partition) => this.of({ keyspace, map, partition }, parent))
    if (parent.raft.role === 'leader' && copies.every((copy) => copy?.isReady)) propose(keyspace, map)
  }
}

function viewOf({ table }: Group): FrozenTable | undefined {
  try {
    return table.freeze()
  } catch (error) {
    if (error instanceof DureError && error.retryable) return undefined
    throw error
  }
}
