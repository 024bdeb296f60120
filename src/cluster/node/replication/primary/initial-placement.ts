import { text, utf8 } from '../../../../foundation/bytes.ts'
import { checksum } from '../../../../foundation/checksum.ts'
import { type GroupId, groupId, type NodeId } from '../../../../foundation/ids.ts'
import { type PrimaryPlacement, placementKey } from '../../../../ports/key-value/primary-settings.ts'
import { readNodes } from '../../../../protocols/placement/nodes.ts'
import { Placement } from '../../../../protocols/placement/placement.ts'
import type { Group } from '../../group/group.ts'
import { type SendRequest, writePlacement } from './write-placement.ts'

/** The group IDs of primary keyspaces start here, far from those that a node starts with. */
export const FIRST_GROUP = 0x1_0000
/** The row with the last assigned group ID. It cannot collide, because no keyspace has an empty name. */
const lastGroupKey = placementKey('')

/** Identifies a cluster in placement rows. Rows of another history came with a backup or a recovery, and are never served. */
export const historyOf = (clusterId: string): number => checksum(utf8(clusterId))

/**
 * The placement of a keyspace whose group continues in a restored or recovered cluster, on nodes that all hold the same log. The new
 * epoch has no recorded beginning, so no replica discards writes for disagreeing with a primary of the old cluster.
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
  readonly system: Group
  readonly history: number
  readonly options: { readonly clusterId: string }
  readonly ask: SendRequest
  /** Whether this node's log or tables hold anything of a group. */
  readonly isKnown: (group: GroupId) => boolean
}

/**
 * Places new primary keyspaces, one at a time. Runs on the system group's leader; if leadership changes meanwhile, the
 * comparisons let only one commit succeed.
 */
export function placeNewKeyspaces(
  { system, history, options, ask, isKnown }: FoundingDependencies,
  members: readonly NodeId[],
): void {
  if (system.raft.role !== 'leader' || members.length === 0) return
  const { primaries } = system.stateMachine.keyspaces
  const entry = [...primaries.settings].find(([name]) => primaries.placementOf(name)?.history !== history)
  if (entry === undefined) return
  const [name, settings] = entry
  const { version } = system.stateMachine.get(placementKey(name))
  const former = primaries.placementOf(name)
  // Earlier releases recovered a node without updating this row. The node's replica is the only one left.
  if (former !== undefined && members.length === 1 && isKnown(groupId(former.group))) {
    const placement = placementInNewCluster(former, { clusterId: options.clusterId, copies: members })
    return writePlacement(ask, { name, placement, version }, () => {})
  }
  const last = system.stateMachine.get(lastGroupKey)
  const group = (last.exists ? Number(text(last.value)) : FIRST_GROUP) + 1
  const copies = replicasOf(name, members, settings.copies)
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

function replicasOf(name: string, members: readonly NodeId[], count: number): number[] {
  const placement = new Placement(readNodes(members.map(String)))
  return placement
    .nodesFor(name, Math.min(count, members.length))
    .map(Number)
    .sort((left, right) => left - right)
}
