import { DureError } from '../../../../foundation/errors.ts'
import type { LogIndex, NodeId, Term } from '../../../../foundation/ids.ts'
import { type LostWrites, lostKey } from '../../../../ports/cluster/lost-writes.ts'
import { encodePlacement, placementKey } from '../../../../ports/cluster/primary-settings.ts'
import { drainedKey } from '../../../../protocols/partitions/drained-nodes.ts'
import { memberHealthKey } from '../../../../protocols/placement/member-health.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { encodeIdentity, IDENTITY_FORMAT_MAX, type Identity } from '../../../storage/identity/identity.ts'
import { writeIdentity } from '../../../storage/identity/identity-file.ts'
import { readDirectory } from '../../../storage/identity/read-directory.ts'
import { IterationScheduler } from '../../group/hosting/iteration-scheduler.ts'
import { type Recovered, recover } from '../../group/startup/recover.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import { placementInNewCluster } from '../../replication/primary/initial-placement.ts'
import { stableMembersKey } from '../../state-machine/catalog/keyspaces.ts'
import { leavingMembersKey } from '../../state-machine/catalog/leaving-members.ts'
import { type IncompleteKeyspace, incompleteKeyspaces, type NodeInventory } from './incomplete-keyspaces.ts'
import { type Inventory, type KeyspaceInventory, takeInventory } from './node-inventory.ts'
import { StoppedGroup } from './stopped-group.ts'

/** The contents of a stopped node's directory, for choosing the surviving node to recover from. */
export interface DirectoryReport {
  readonly clusterId: string
  readonly nodeId: NodeId
  /** The node's current term. */
  readonly term: Term
  readonly lastIndex: LogIndex
  /**
   * The term of the node's last log entry. The node with the highest such term, and then the highest last index, has
   * the most acknowledged writes.
   */
  readonly lastTerm: Term
  /** The last log index that the node knew to be committed. */
  readonly commitIndex: LogIndex
  readonly membership: Membership
  /** The keyspaces stored outside the system group (Raft group 0): partitioned, primary-replica and leaderless ones. */
  readonly keyspaces: readonly KeyspaceInventory[]
  /** The keyspaces that are known to lack data after a recovery from this node. */
  readonly incompleteKeyspaces: readonly IncompleteKeyspace[]
  /** The partitions of which this node has no replica, as 'keyspace id'. */
  readonly lostPartitions: readonly string[]
}

export interface StoppedNode {
  readonly runtime: Runtime
  readonly openTables: NodeOptions['openTables']
}

export interface ForceNewClusterOptions extends StoppedNode {
  /** The ID of the new cluster. It must never have been used before. */
  readonly newClusterId: string
  /** Reports of other stopped nodes. A keyspace is also reported as incomplete if this node lags behind one of them. */
  readonly others?: readonly NodeInventory[]
}

type Done<Value> = (error: Error | undefined, value: Value | undefined) => void

const GROUPS = 1

/** Inspects the directory of a stopped node. It fails with the same errors as opening the directory. */
export function inspectDirectory(stopped: StoppedNode, done: Done<DirectoryReport>): void {
  openStopped(stopped, (error, opened) => {
    if (opened === undefined) return done(error, undefined)
    closeStopped(opened.recovered, () => done(undefined, reportOf(opened)))
  })
}

/**
 * Disaster recovery after a cluster has permanently lost its majority: makes one stopped node the only voter of a new
 * cluster. It runs only at an operator's request.
 *
 * Every entry in the node's log counts as committed, even if no majority had it. Writes that the node never received
 * are lost. The cluster gets a new ID, so that old members are refused if they return. Their node IDs cannot be reused.
 * The new log starts at a much higher index, because versions and fencing tokens are log indexes and must never be
 * issued twice.
 *
 * For crash safety, the node's identity is written first and the system group last. After a crash before the system
 * group's table is flushed, the node cannot become leader, and the recovery must be repeated. After a later crash, the
 * node starts normally (case @D in `restore.ts`).
 */
export function forceNewCluster(options: ForceNewClusterOptions, done: Done<DirectoryReport>): void {
  openStopped(options, (error, opened) => {
    if (opened === undefined) return done(error, undefined)
    const { identity, recovered, system, inventory } = opened
    const { nodeId: self } = identity
    const fail = (problem: Error): void => closeStopped(recovered, () => done(problem, undefined))
    if (system.content.membership.voters.length === 0) {
      return fail(
        new DureError(
          'invalid',
          `node ${self} has never received anything from its cluster, so there is nothing to recover: recover from another node`,
        ),
      )
    }
    const report = reportOf(opened, options.others)
    const renamed: Identity = {
      clusterId: options.newClusterId,
      nodeId: self,
      formerClusterIds: [...(identity.formerClusterIds ?? []), identity.clusterId],
    }
    // Write the identity in the newest directory format, so that older releases refuse to open the directory. The
    // recovered rows may need the newest protocol version, which the new cluster uses as soon as it starts.
    const identityBytes = encodeIdentity(renamed, IDENTITY_FORMAT_MAX)
    writeIdentity(options.runtime.disk, identityBytes, (identityError) => {
      if (identityError !== undefined) return fail(identityError)
      updateMap(opened, options.newClusterId, report.incompleteKeyspaces)
      const left = [...inventory.partitions, ...inventory.primaries.map(({ group }) => group), system]
      const next = (): void => {
        const group = left.shift()
        if (group === undefined) return closeStopped(recovered, () => done(undefined, report))
        // Restart every group's log above the system group's last index too. Earlier recoveries made all log indexes
        // jump ahead, and a group for which this node has no data would otherwise reuse old indexes.
        group.becomeOnlyVoter(recovered.log, self, system.content.lastIndex, next)
      }
      next()
    })
  })
}

/**
 * Rewrites the placement of every keyspace so that this node alone holds it, and records the missing data for `dure
 * keyspace lost`.
 */
function updateMap(
  { identity: { nodeId: self }, system, inventory }: OpenedNode,
  clusterId: string,
  incomplete: readonly IncompleteKeyspace[],
): void {
  for (const { name, placement } of inventory.primaries)
    system.put(
      placementKey(name),
      encodePlacement(placementInNewCluster(placement, { clusterId, copies: [self] })),
    )
  // Record this node as the only member that holds the leaderless keyspaces. Otherwise reads and writes would wait for
  // replicas on the former members.
  if (system.stateMachine.keyspaces.all.size > 0) system.put(stableMembersKey, String(self))
  // Clear the lists of leaving, drained and dead nodes. If this node stayed on them, it would hand all its replicas to the
  // first member that is added.
  system.put(leavingMembersKey, undefined)
  system.put(drainedKey, undefined)
  system.put(memberHealthKey, undefined)
  for (const { name, reason } of incomplete) {
    const lost: LostWrites = { count: 0, isComplete: false, writes: [], recovery: reason }
    // Records of lost writes are keyed by the primary's epoch. Use epoch 0, which no primary ever has, so that this
    // record cannot overwrite one from a failover.
    system.put(lostKey(name, 0, self), JSON.stringify(lost))
  }
}

interface OpenedNode {
  readonly identity: Identity
  readonly recovered: Recovered
  readonly system: StoppedGroup
  readonly inventory: Inventory
}

function openStopped({ runtime, openTables }: StoppedNode, done: Done<OpenedNode>): void {
  readDirectory(runtime.disk, (error, identity) => {
    if (identity === undefined) return done(error, undefined)
    const { clusterId, nodeId } = identity
    const options: NodeOptions = {
      clusterId,
      nodeId,
      members: [],
      initialize: false,
      groupCount: GROUPS,
      openTables,
    }
    const scheduler = new IterationScheduler(runtime)
    recover(runtime, options, scheduler.defer, (recoverError, recovered) => {
      if (recovered === undefined) return done(recoverError, undefined)
      let opened: OpenedNode
      try {
        const system = new StoppedGroup(recovered.groups[0]!, clusterId)
        const inventory = takeInventory({ runtime, recovered, clusterId, self: nodeId, system })
        opened = { identity, recovered, system, inventory }
      } catch (problem) {
        return closeStopped(recovered, () => done(problem as Error, undefined))
      }
      done(undefined, opened)
    })
  })
}

function closeStopped({ log, tables }: Recovered, done: () => void): void {
  log.close(() => tables.close(done))
}

function reportOf(
  { identity, system, inventory }: OpenedNode,
  others?: readonly NodeInventory[],
): DirectoryReport {
  const { clusterId, nodeId } = identity
  const { keyspaces, lostPartitions } = inventory
  const report = { clusterId, nodeId, ...system.content, keyspaces, lostPartitions }
  return { ...report, incompleteKeyspaces: incompleteKeyspaces(report, others) }
}
