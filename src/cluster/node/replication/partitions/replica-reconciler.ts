import type { GroupId, NodeId, Term } from '../../../../foundation/ids.ts'
import type { Partition } from '../../../../protocols/partitions/partition-map.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Group } from '../../group/group.ts'
import type { OpenRequests } from '../../group/requests/open-requests.ts'
import type { HostedGroups } from '../../host/hosted-groups.ts'
import { nextMembership } from './next-membership.ts'

/** A node that came back is given so many looks before it leads again. */
const HEALTHY_POLLS_MIN = 10
/** Entries that the next leader may lack: it has them before anybody notices. */
const LAG_MAX = 100
/** What is not in force by then is asked for again. */
const CHANGE_MS_MAX = 5_000

export interface ReplicaReconcilerDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly groups: HostedGroups
  readonly open: OpenRequests
  readonly find: (id: GroupId) => Partition | undefined
}

/**
 * Whoever leads a partition brings it to the nodes that the map names, and then hands the lead to the first of them, once that has been well
 * for a while. The map alone says what should be, so this comes to rest.
 */
export class ReplicaReconciler {
  readonly #dependencies: ReplicaReconcilerDependencies
  /** For how many looks the node has been well that should lead in our place. */
  #healthyPolls: ReadonlyMap<GroupId, number> = new Map()
  /** Who should lead each partition, as of the last time that it did or was offered the lead. Any other node has been named since. */
  readonly #offered = new Map<GroupId, NodeId>()
  readonly #handedOver = new Map<GroupId, Term>()

  constructor(dependencies: ReplicaReconcilerDependencies) {
    this.#dependencies = dependencies
  }

  poll(): void {
    const { groups, find } = this.#dependencies
    const healthyPolls = new Map<GroupId, number>()
    for (const group of groups.all) {
      const partition = find(group.id)
      if (partition === undefined) continue
      const should = partition.members[0]!
      if (group.raft.leader === should) this.#offered.set(group.id, should)
      if (group.raft.role !== 'leader') continue
      const change = nextMembership(group.raft, partition.members)
      if (change === undefined) this.#checkLeader(group, should, healthyPolls)
      else if (!this.#handsOver(group, partition.members))
        group.changeMembership(
          change,
          this.#dependencies.open.add(() => {}, CHANGE_MS_MAX),
        )
    }
    this.#healthyPolls = healthyPolls
  }

  /** A leader that removed itself would leave the partition without one for an election timeout. It tries once in a term to hand over first. */
  #handsOver(group: Group, members: readonly NodeId[]): boolean {
    const { id, raft } = group
    if (members.includes(raft.id) || this.#handedOver.get(id) === raft.term) return false
    const to = members.find((node) => this.#isHealthy(raft, node))
    if (to === undefined) return false
    this.#handedOver.set(id, raft.term)
    group.transferLeadership(to)
    return true
  }

  #checkLeader(group: Group, should: NodeId, healthyPolls: Map<GroupId, number>): void {
    if (should === this.#dependencies.self || !this.#isHealthy(group.raft, should)) return
    const polls = (this.#healthyPolls.get(group.id) ?? 0) + 1
    // A move need not wait as the return of a node does.
    const isMove = this.#offered.get(group.id) !== should
    this.#offered.set(group.id, should)
    if (polls < HEALTHY_POLLS_MIN && !isMove) healthyPolls.set(group.id, polls)
    else group.transferLeadership(should)
  }

  #isHealthy(raft: Raft, node: NodeId): boolean {
    const follower = raft.progress.find(({ id }) => id === node)
    const isVoter = raft.membership.voters.includes(node)
    const lag = raft.lastIndex - (follower?.matchIndex ?? 0)
    return isVoter && lag <= LAG_MAX && this.#dependencies.runtime.network.isReachable(endpoint(node))
  }
}
