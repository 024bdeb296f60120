import { text, utf8 } from '../../../../foundation/bytes.ts'
import { checksum } from '../../../../foundation/checksum.ts'
import { type GroupId, groupId, type NodeId } from '../../../../foundation/ids.ts'
import { type PrimaryPlacement, placementKey } from '../../../../ports/cluster/primary-settings.ts'
import { rankNodes } from '../../../../protocols/placement/rank-nodes.ts'
import { nextReplicas } from '../../../../protocols/primary/in-sync-replicas.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Group } from '../../group/group.ts'
import { placementHealth } from '../placement-health.ts'
import { type SendRequest, writePlacement } from './write-placement.ts'

/**
 * The IDs of the replication groups of primary-replica keyspaces start here, far above the IDs of a node's built-in
 * groups.
 */
export const FIRST_GROUP = 0x1_0000
/**
 * Key of the row that stores the last assigned replication group ID. It is the placement key of the empty name, which
 * no keyspace can have.
 */
const lastGroupKey = placementKey('')

/**
 * A checksum of the cluster ID, stored in each keyspace's placement row as `history`. A row with another value came
 * from another cluster through a restore or a recovery, and its keyspace is not served until the row is replaced.
 */
export const historyOf = (clusterId: string): number => checksum(utf8(clusterId))

/**
 * Builds a keyspace's placement (replicas, primary and epoch) after a restore or recovery. All nodes in `copies` must
 * hold the same log. The new epoch gets no start index, which turns off the divergence check, so no replica discards
 * writes that a primary of the old cluster lacked.
 */
export function placementInNewCluster(
  placement: PrimaryPlacement,
  { clusterId, copies }: { readonly clusterId: string; readonly copies: readonly number[] },
): PrimaryPlacement {
  return {
    ...placement,
    history: historyOf(clusterId),
    epoch: placement.epoch + 1,
    primary: 0,
    copies,
    inStep: copies,
  }
}

interface FoundingDependencies {
  readonly runtime: Runtime
  readonly system: Group
  readonly history: number
  readonly options: { readonly clusterId: string }
  readonly ask: SendRequest
  /** Whether this node's log or tables hold anything of a group. */
  readonly isKnown: (group: GroupId) => boolean
}

/**
 * Assigns a replication group and replica nodes to new primary-replica keyspaces, one keyspace at a time. Runs on the
 * system group's leader. The commit is conditional, so if leadership changes meanwhile, only one leader's assignment
 * succeeds.
 */
export function placeNewKeyspaces(
  { runtime, system, history, options, ask, isKnown }: FoundingDependencies,
  members: readonly NodeId[],
): void {
  if (system.raft.role !== 'leader' || members.length === 0) return
  const { primaries } = system.stateMachine.keyspaces
  const entry = [...primaries.settings].find(([name]) => primaries.placementOf(name)?.history !== history)
  if (entry === undefined) return
  const [name, settings] = entry
  const { version } = system.stateMachine.get(placementKey(name))
  const former = primaries.placementOf(name)
  // An earlier release recovered this node as a one-node cluster, but left the keyspace's placement row naming the old
  // cluster. Update the row, and keep the existing replication group so that its data stays available.
  if (former !== undefined && members.length === 1 && isKnown(groupId(former.group))) {
    const placement = placementInNewCluster(former, { clusterId: options.clusterId, copies: members })
    return writePlacement(ask, { name, placement, version }, () => {})
  }
  const last = system.stateMachine.get(lastGroupKey)
  const group = (last.exists ? Number(text(last.value)) : FIRST_GROUP) + 1
  const preferred = [...rankNodes(name, members).slice(0, settings.copies), ...members]
  const copies = nextReplicas([], {
    members: preferred,
    count: settings.copies,
    health: placementHealth(runtime, system),
  })
  writePlacement(
    ask,
    {
      name,
      placement: {
        history,
        group,
        epoch: 0,
        primary: 0,
        copies,
        inStep: copies,
        beginnings: [],
        hasNoPredecessor: true,
      },
      version,
      comparisons: [{ key: lastGroupKey, version: last.version }],
      operations: [{ kind: 'put', key: lastGroupKey, value: utf8(`${group}`) }],
    },
    () => {},
  )
}
