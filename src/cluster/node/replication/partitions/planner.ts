import { utf8 } from '../../../../foundation/bytes.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import { settingsKey } from '../../../../ports/cluster/keyspace-settings.ts'
import { partitionsKey, type SplitSettings } from '../../../../ports/cluster/split-settings.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { withMove } from '../../../../protocols/partitions/balance.ts'
import { decodeDrained, drainedKey } from '../../../../protocols/partitions/drained-nodes.ts'
import { nextHealingMove } from '../../../../protocols/partitions/heal-partitions.ts'
import {
  encodeMap,
  type PartitionMap,
  votersOf,
  withVoters,
} from '../../../../protocols/partitions/partition-map.ts'
import { placePartitions, replaceNodes } from '../../../../protocols/partitions/place-partitions.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { CommandRange, CommitCommand } from '../../../wire/command/command.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import { countRange } from '../../state-machine/commit/range-comparison.ts'
import { placementHealth } from '../placement-health.ts'

interface PlannerDependencies {
  readonly runtime: Runtime
  readonly system: Group
  readonly groups: HostedGroups
  readonly ask: (request: Request, reply: (response: Response) => void) => void
  /** Nodes that are about to leave the cluster. */
  readonly isLeaving: (node: NodeId) => boolean
  /**
   * Returns a copy of the map in which the no longer needed parents of finished splits are marked as gone. Returns
   * undefined if there is nothing to mark; see `RetiredPartitions`.
   */
  readonly withoutUnneeded: (map: PartitionMap) => PartitionMap | undefined
}

/**
 * Assigns partitions to nodes: creates the partitions of newly partitioned keyspaces, and reassigns the replicas of
 * nodes that left or died. It runs on the system group's leader. Each decision is a conditional commit that fails if its
 * inputs have changed, so a deposed leader cannot apply a stale plan.
 */
export class Planner {
  readonly #dependencies: PlannerDependencies
  /**
   * A fingerprint of the partition maps and nodes for which nothing had to move, so that the check is skipped until
   * they change. Checking all partitions in every event-loop iteration would be too expensive.
   */
  #idle = ''
  #isRequestInFlight = false
  #isClosed = false

  constructor(dependencies: PlannerDependencies) {
    this.#dependencies = dependencies
  }

  runIteration(): void {
    const { raft, stateMachine } = this.#dependencies.system
    const { keyspaces } = stateMachine
    if (this.#isRequestInFlight || this.#isClosed || raft.role !== 'leader') return
    const splitRequest = keyspaces.splitRequests.find(([keyspace]) => this.#isEmpty(keyspace))
    if (splitRequest !== undefined) return this.#split(...splitRequest)
    // Replace the nodes that have left only when no membership change (joint consensus) is in progress.
    if (keyspaces.maps.size > 0 && raft.membership.votersOutgoing.length === 0) this.#replace()
  }

  /**
   * Commits a new partition map for a keyspace in place of the one that this node has applied, unless another such
   * commit is in flight. It may be called on any node.
   */
  propose(keyspace: string, map: PartitionMap): void {
    if (this.#isRequestInFlight || this.#isClosed) return
    const key = partitionsKey(keyspace)
    this.#commit(keyspace, map, {
      comparisons: [{ key, version: this.#dependencies.system.stateMachine.get(key).version }],
    })
  }

  /** On every node: records the actual voters of the partitions that it leads, which ends their moves. */
  poll(): void {
    const { system, groups } = this.#dependencies
    const { maps, hasSelfHealing } = system.stateMachine.keyspaces
    if (!hasSelfHealing) return
    for (const [keyspace, map] of maps) {
      const next = withVoters(map, (id) => {
        const raft = groups.get(id)?.raft
        const isCurrent =
          raft?.role === 'leader' && !raft.isChangingMembership && raft.membership.votersOutgoing.length === 0
        return isCurrent ? raft.membership.voters : undefined
      })
      if (next !== map) return this.propose(keyspace, next)
    }
  }

  /** The nodes that may be given partitions. */
  get undrained(): readonly NodeId[] {
    const drained = this.#drained
    return this.#nodes.filter((node) => !drained.includes(node))
  }

  close(): void {
    this.#isClosed = true
  }

  /**
   * Whether the keyspace has no keys, which its initial split requires. If keys were written since the split was
   * requested, the keyspace stays unsplit.
   */
  #isEmpty(keyspace: string): boolean {
    return this.#count(utf8(`${keyspace}\0`)).rowCount === 0
  }

  #split(keyspace: string, settings: SplitSettings): void {
    const { stateMachine, appliedIndex } = this.#dependencies.system
    const { maps, reservedIds } = stateMachine.keyspaces
    const health = placementHealth(this.#dependencies.runtime, this.#dependencies.system)
    const placed = placePartitions(settings, this.#nodes, maps.values(), this.#drained, reservedIds, health)
    const map = { ...placed, wholeUntil: appliedIndex }
    const splitRequest = settingsKey(keyspace)
    this.#commit(keyspace, map, {
      comparisons: [
        { key: partitionsKey(keyspace), version: absent },
        { key: splitRequest, version: stateMachine.get(splitRequest).version },
      ],
      // Commit only if the keyspace is still empty and no other partition map was added, because another map could have
      // taken the same partition IDs, which must never be reused.
      ranges: [this.#count(utf8(`${keyspace}\0`)), this.#count(partitionsKey(''))],
    })
  }

  #replace(): void {
    const { system, withoutUnneeded, isLeaving } = this.#dependencies
    const { maps, revision, memberHealth: health } = system.stateMachine.keyspaces
    const voters = this.#nodes
    const learners = system.raft.membership.learners.filter((node) => !isLeaving(node))
    const state = `${revision} ${voters} ${learners}`
    for (const [keyspace, map] of maps) {
      const moved =
        state === this.#idle
          ? undefined
          : replaceNodes(map, voters, maps.values(), this.#drained, health, learners)
      if (moved !== undefined) return this.#move(keyspace, moved)
      const next = withoutUnneeded(map)
      if (next !== undefined) return this.propose(keyspace, next)
    }
    if (state === this.#idle) return
    const move = nextHealingMove(maps, { voters, learners, drained: this.#drained, health })
    if (move !== undefined) return this.#move(move.keyspace, withMove(maps.get(move.keyspace)!, move))
    this.#idle = state
  }

  /** Commits new members together with the voters so far, so that a partition never looks moved before it is. */
  #move(keyspace: string, moved: PartitionMap): void {
    const { maps, hasSelfHealing } = this.#dependencies.system.stateMachine.keyspaces
    const before = new Map(
      maps.get(keyspace)!.partitions.map((partition) => [partition.id, votersOf(partition)]),
    )
    this.propose(keyspace, hasSelfHealing ? withVoters(moved, (id) => before.get(id)) : moved)
  }

  get #drained(): readonly NodeId[] {
    return decodeDrained(this.#dependencies.system.stateMachine.get(drainedKey).value)
  }

  get #nodes(): readonly NodeId[] {
    const { system, isLeaving } = this.#dependencies
    const { voters } = system.raft.membership
    const staying = voters.filter((node) => !isLeaving(node))
    return staying.length > 0 ? staying : voters
  }

  #commit(
    keyspace: string,
    map: PartitionMap,
    expected: Pick<CommitCommand, 'comparisons' | 'ranges'>,
  ): void {
    const command = encodeInternalCommit({
      ...expected,
      operations: [{ kind: 'put', key: partitionsKey(keyspace), value: encodeMap(map) }],
    })
    this.#isRequestInFlight = true
    this.#dependencies.ask({ kind: 'command', command }, () => {
      this.#isRequestInFlight = false
    })
  }

  #count(prefix: Uint8Array): CommandRange {
    const { from, to } = prefixRange(prefix)
    return countRange(this.#dependencies.system.table, { from, to })
  }
}
