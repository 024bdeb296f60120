import type { GroupId } from '../../../../foundation/ids.ts'
import type { Partition } from '../../../../protocols/partitions/partition-map.ts'
import type { GroupStatus } from '../../../wire/node-status.ts'
import type { Group } from '../../group/group.ts'
import { requestStatus, type VotersDependencies } from './request-voters.ts'

const POLL_INTERVAL_MS = 5_000

interface RemovedReplicaCleanerDependencies extends VotersDependencies {
  readonly find: (id: GroupId) => Partition | undefined
}

interface Removal {
  /**
   * The removed replica's commit index and last log index when its removal was confirmed. They change only if the
   * replica becomes a member again.
   */
  readonly logState: string
  /** A log index at which every remaining member of the partition had applied the removal of this replica. */
  readonly index: number
}

/**
 * Deletes this node's data of partitions that have moved to other nodes. It waits until every remaining member has
 * persisted this replica's removal. Until then, a member could restart with the old membership and need this replica's
 * vote.
 */
export class RemovedReplicaCleaner {
  readonly #dependencies: RemovedReplicaCleanerDependencies
  readonly #removals = new WeakMap<Group, Removal>()
  #nextMs = 0

  constructor(dependencies: RemovedReplicaCleanerDependencies) {
    this.#dependencies = dependencies
  }

  poll(): void {
    const { runtime, groups, find, self } = this.#dependencies
    if (runtime.clock.monotonicMs() < this.#nextMs) return
    this.#nextMs = runtime.clock.monotonicMs() + POLL_INTERVAL_MS
    for (const group of groups.all) {
      const partition = find(group.id)
      if (partition === undefined || partition.members.includes(self)) continue
      if (group.raft.membership.voters.length > 0) this.#queryMembers(group, partition)
      else if (group.raft.base.index < group.appliedIndex) group.empty()
    }
  }

  #queryMembers(group: Group, { id, members }: Partition): void {
    const logState = logStateOf(group)
    const confirmed: GroupStatus[] = []
    for (const member of members) {
      requestStatus(this.#dependencies, member, id, (status) => {
        if (status === undefined || !knowsRemoval(status, group) || logStateOf(group) !== logState) return
        if (confirmed.push(status) === members.length) this.#confirmed(group, logState, confirmed)
      })
    }
  }

  #confirmed(group: Group, logState: string, statuses: readonly GroupStatus[]): void {
    if (!statuses.some(({ state }) => state === 'leader')) return
    const removal = this.#removals.get(group)
    if (removal?.logState !== logState)
      this.#removals.set(group, {
        logState,
        index: Math.max(...statuses.map(({ applied_index }) => applied_index)),
      })
    else if (statuses.every(({ durable_index }) => durable_index >= removal.index)) group.empty()
  }
}

const logStateOf = ({ raft }: Group): string => `${raft.commitIndex} ${raft.lastIndex}`

const knowsRemoval = ({ partitions, members, applied_index }: GroupStatus, { id, raft }: Group): boolean =>
  partitions?.kept.includes(id) === true &&
  applied_index >= raft.commitIndex &&
  members.every(({ node_id }) => node_id !== raft.id)
