import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import { endpoint } from '../../../../runtime/network.ts'
import { STILL_HANDING_OVER } from '../../../wire/peer-errors.ts'
import type { Group } from '../../group/group.ts'
import { isDown } from '../../group/members/is-down.ts'
import type { LocatedPartition } from './located-partition.ts'
import { requestVoters, type VotersDependencies } from './request-voters.ts'

/** A removal that is not requested again within this time counts as abandoned. */
const LEAVING_MS_MAX = 60_000
const NAMED_MAX = 5

interface LeavingNodesDependencies extends VotersDependencies {
  readonly system: Group
  readonly all: () => Iterable<LocatedPartition>
  /** Wakes the planner, because a node is leaving. */
  readonly wake: () => void
}

/**
 * Tracks, on the cluster's leader, the nodes that are about to be removed. A node is removed only after its partitions
 * have moved away; otherwise two consecutive removals could leave a partition without a majority.
 */
export class LeavingNodes {
  readonly #dependencies: LeavingNodesDependencies
  readonly #untilMs = new Map<NodeId, number>()

  constructor(dependencies: LeavingNodesDependencies) {
    this.#dependencies = dependencies
  }

  isLeaving(node: NodeId): boolean {
    return (this.#untilMs.get(node) ?? 0) > this.#dependencies.runtime.clock.monotonicMs()
  }

  cancel(node: NodeId): void {
    this.#untilMs.delete(node)
  }

  /**
   * Starts moving partitions off a node, and replies with what still blocks its removal, or undefined if nothing does.
   */
  ask(node: NodeId, reply: (problem: string | undefined) => void): void {
    const { runtime, system, all, wake } = this.#dependencies
    const partitions = [...all()]
    if (partitions.length === 0) return reply(undefined)
    if (system.raft.membership.voters.every((voter) => voter === node || this.isLeaving(voter)))
      return reply(
        `node ${node} is the last voter that is not being removed, so no node can take over its partitions: add a node, or cancel another removal`,
      )
    this.#untilMs.set(node, runtime.clock.monotonicMs() + LEAVING_MS_MAX)
    wake()
    const moving: GroupId[] = []
    const stalled: GroupId[] = []
    let missing = partitions.length
    for (const { map, partition } of partitions) {
      const successors = map.planned?.filter(({ parents }) => parents![0]!.id === partition.id) ?? []
      const isNamed = [partition, ...successors].some(({ members }) => members.includes(node))
      requestVoters(this.#dependencies, partition.id, (voters) => {
        // The partition map changes before the Raft membership does, so also ask the partition's leader whether the
        // node is still a voter. Without a response, assume that it is.
        if (isNamed || (voters?.some((voter) => voter.node === node) ?? true)) {
          const down = partition.members.filter(
            (member) => member !== node && isDown(runtime, system.raft, member),
          )
          const isTargetDown = down.some((member) => !voters?.some((voter) => voter.node === member))
          const hasMajority = voters !== undefined && 2 * down.length < partition.members.length
          if (hasMajority && !isTargetDown) moving.push(partition.id)
          else stalled.push(partition.id)
        }
        if (--missing === 0) reply(describeProblem(node, moving, stalled))
      })
    }
  }

  /**
   * Reports the keyspaces that a forced removal of `node`, which moves no data, would leave unavailable: those with a
   * partition that has no leader, or no reachable majority without the node.
   */
  strandedBy(node: NodeId, reply: (keyspaces: readonly string[]) => void): void {
    const partitions = [...this.#dependencies.all()]
    if (partitions.length === 0) return reply([])
    const { self, runtime } = this.#dependencies
    const remains = (voter: number): boolean =>
      voter !== node && (voter === self || runtime.network.isReachable(endpoint(voter)))
    const stranded = new Set<string>()
    let missing = partitions.length
    for (const { keyspace, partition } of partitions) {
      requestVoters(this.#dependencies, partition.id, (voters = []) => {
        if (2 * voters.filter((voter) => remains(voter.node)).length <= voters.length) stranded.add(keyspace)
        if (--missing === 0) reply([...stranded].sort())
      })
    }
  }
}

function describeProblem(
  node: NodeId,
  moving: readonly GroupId[],
  stalled: readonly GroupId[],
): string | undefined {
  if (stalled.length > 0)
    return `node ${node} still holds partitions ${listed(stalled)}, which have no leader or wait for a node that is down: start the nodes that dure member list shows as down, or ask again in a moment. A partition that dure recover has lost never moves: then use --force. The node is still a member`
  if (moving.length === 0) return undefined
  return `node ${node} ${STILL_HANDING_OVER} (partitions ${listed(moving)}) and is not removed yet: ask again in a moment`
}

function listed(partitions: readonly GroupId[]): string {
  const more = partitions.length > NAMED_MAX ? ` and ${partitions.length - NAMED_MAX} more` : ''
  return partitions.slice(0, NAMED_MAX).join(', ') + more
}
