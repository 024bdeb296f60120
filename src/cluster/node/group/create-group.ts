import { type QuorumSizes, raftDefaults } from '../../../protocols/raft/config.ts'
import { HostedRaft } from '../../../protocols/raft/hosted-raft.ts'
import { isSingleProcessDirectory } from '../../storage/identity/directory-kinds.ts'
import { PROTOCOL_VERSION_MAX } from '../../wire/protocol-version.ts'
import { MemoryBudget } from '../options/memory-budget.ts'
import {
  batchingDefaults,
  healingDefaults,
  type NodeOptions,
  storageDefaults,
} from '../options/node-options.ts'
import { RebuildThrottle } from '../options/rebuild-throttle.ts'
import type { OwnedKeyRange } from '../state-machine/catalog/owned-key-range.ts'
import { StateMachine, stateMachineBounds } from '../state-machine/state-machine.ts'
import { CatchUpWindows } from './catch-up-windows.ts'
import { Group } from './group.ts'
import type { GroupDependencies } from './group-dependencies.ts'
import { SearchQueue } from './requests/search-queue.ts'
import type { RecoveredState } from './startup/recover.ts'
import { CoalescedHeartbeats } from './time/coalesced-heartbeats.ts'

/**
 * Partitions compare their replicas' checksums this many times less often than the system group does. Each comparison
 * costs a log entry, and a node may have hundreds of partitions.
 */
const COMPARED_LESS_OFTEN = 10

/** The dependencies that a node passes to each of its groups. */
export type CreateGroupDependencies = Omit<
  GroupDependencies,
  'id' | 'raft' | 'table' | 'stateMachine' | 'storage' | 'electionTimeoutMs' | 'lingerMs' | 'protocolVersion'
>

export type SharedGroupDependencies = Pick<
  GroupDependencies,
  'heartbeats' | 'budget' | 'throttle' | 'windows' | 'searches'
>

/** Creates the components that the partitions of a node share. */
export const createSharedDependencies = (
  options: NodeOptions,
  dependencies: Pick<GroupDependencies, 'runtime' | 'router' | 'wake'>,
): SharedGroupDependencies => ({
  heartbeats: new CoalescedHeartbeats({ ...raftDefaults, ...options.raft, ...dependencies }),
  budget: new MemoryBudget({ ...storageDefaults, ...options.storage }),
  windows: new CatchUpWindows(dependencies.runtime.clock, dependencies.wake),
  searches: new SearchQueue(dependencies.runtime),
  throttle: new RebuildThrottle(
    dependencies.runtime,
    options.healing?.rebuildBytesPerSecond ?? healingDefaults.rebuildBytesPerSecond,
  ),
})

/**
 * Creates a Raft group from its recovered state. `partition` is the key range that the group owns, and is absent for
 * the system group. `appointed` is set if the leader is appointed instead of elected; see `RaftConfig`.
 */
export function createGroup(
  found: RecoveredState,
  options: NodeOptions,
  dependencies: CreateGroupDependencies,
  partition?: OwnedKeyRange,
  appointed?: QuorumSizes,
): Group {
  const { random } = dependencies.runtime
  const alignsHeartbeats = partition !== undefined
  const own = {
    id: options.nodeId,
    random: () => random.next(),
    alignsHeartbeats,
    sharesPaths: true,
    // In a primary-replica keyspace (the only kind with an appointed leader), a write may require more acknowledgements
    // than a quorum. So send entries to all followers at once, instead of to a quorum first.
    ...(appointed && { appointed, hedgeIntervalMs: 0 }),
  }
  const config = { ...raftDefaults, ...batchingDefaults, ...options.raft, ...own }
  const { protocolVersion = PROTOCOL_VERSION_MAX } = options
  const given = { ...storageDefaults, ...options.storage }
  const compareIntervalMs = given.compareIntervalMs * (partition === undefined ? 1 : COMPARED_LESS_OFTEN)
  const storage = { ...given, compareIntervalMs }
  // The identity decides, because a log must give the same rows whichever program replays it.
  const hasClosedTime = isSingleProcessDirectory(options.clusterId)
  const stateMachine = { ...(storage.stateMachine ?? stateMachineBounds), hasClosedTime }
  // A group with an appointed leader (a primary-replica keyspace) must accept sessions that are not in its own log,
  // because its clients open their sessions in the system group.
  const bounds = appointed === undefined ? stateMachine : { ...stateMachine, acceptsExternalSessions: true }
  const group = new Group({
    ...dependencies,
    id: found.id,
    budget: partition && dependencies.budget,
    electionTimeoutMs: config.electionTimeoutMs,
    lingerMs: config.lingerMs,
    storedClocks: options.storedClocks,
    table: found.table,
    raft: new HostedRaft(config, found.state),
    protocolVersion,
    stateMachine: new StateMachine(found.table, bounds, found.state.log, protocolVersion, partition),
    storage,
  })
  found.release?.()
  return group
}
