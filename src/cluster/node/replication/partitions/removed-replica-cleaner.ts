import type { GroupId } from '../../../../foundation/ids.ts'
import type { Partition } from '../../../../protocols/partitions/partition-map.ts'
import type { Group } from '../../group/group.ts'
import type { NodeStatus } from '../../host/status.ts'
import { requestStatus, type VotersParts } from './request-voters.ts'

const LOOK_MS = 5_000

interface RemovedReplicaCleanerParts extends VotersParts {
  readonly find: (id: GroupId) => Partition | undefined
}

interface Removal {
  /** Where the copy stood then. It moves on only when the copy is a member again. */
  readonly place: string
  /** An entry at which all members knew of the removal. */
  readonly index: number
}

/**
 * Frees the rows of partitions that have moved away from this node. It waits until the table of every member says on its disk that this node
 * has left: before that, a member that starts again could need this copy for a majority.
 */
export class RemovedReplicaCleaner {
  readonly #parts: RemovedReplicaCleanerParts
  readonly #removals = new WeakMap<Group, Removal>()
  #nextMs = 0

  constructor(parts: RemovedReplicaCleanerParts) {
    this.#parts = parts
  }

  look(): void {
    const { runtime, groups, find, self } = this.#parts
    if (runtime.clock.monotonicMs() < this.#nextMs) return
    this.#nextMs = runtime.clock.monotonicMs() + LOOK_MS
    for (const group of groups.all) {
      const partition = find(group.id)
      if (partition === undefined || partition.members.includes(self)) continue
      if (group.raft.membership.voters.length > 0) this.#askMembers(group, partition)
      else if (group.raft.base.index < group.appliedIndex) group.empty()
    }
  }

  #askMembers(group: Group, { id, members }: Partition): void {
    const place = placeOf(group)
    const confirmed: NodeStatus[] = []
    for (const member of members) {
      requestStatus(this.#parts, member, id, (status) => {
        if (status === undefined || !knowsRemoval(status, group) || placeOf(group) !== place) return
        if (confirmed.push(status) === members.length) this.#confirmed(group, place, confirmed)
      })
    }
  }

  #confirmed(group: Group, place: string, statuses: readonly NodeStatus[]): void {
    if (!statuses.some(({ state }) => state === 'leader')) return
    const removal = this.#removals.get(group)
    if (removal?.place !== place)
      this.#removals.set(group, {
        place,
        index: Math.max(...statuses.map(({ applied_index }) => applied_index)),
      })
    else if (statuses.every(({ durable_index }) => durable_index >= removal.index)) group.empty()
  }
}

const placeOf = ({ raft }: Group): string => `${raft.commitIndex} ${raft.lastIndex}`

const knowsRemoval = ({ partitions, members, applied_index }: NodeStatus, { id, raft }: Group): boolean =>
  partitions?.kept.includes(id) === true &&
  applied_index >= raft.commitIndex &&
  members.every(({ node_id }) => node_id !== raft.id)
