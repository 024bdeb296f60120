import { type QuorumSizes, raftDefaults } from '../../../protocols/raft/config.ts'
import { Raft } from '../../../protocols/raft/raft.ts'
import { PROTOCOL_VERSION_MAX } from '../../wire/protocol-version.ts'
import type { RecoveredState } from '../backup/recovery/recover.ts'
import { MemoryBudget } from '../host/memory-budget.ts'
import { type NodeOptions, storageDefaults } from '../host/node-options.ts'
import type { OwnedKeyRange } from '../state-machine/owned-key-range.ts'
import { StateMachine, stateMachineBounds } from '../state-machine/state-machine.ts'
import { Group } from './group.ts'
import type { GroupDependencies } from './group-dependencies.ts'
import { CoalescedHeartbeats } from './time/coalesced-heartbeats.ts'

/** Each comparison is an entry of the log, and a node may have hundreds of partitions. */
const COMPARED_LESS_OFTEN = 10

/** What a node gives to each of its groups. */
export type CreateGroupDependencies = Omit<
  GroupDependencies,
  'id' | 'raft' | 'table' | 'stateMachine' | 'storage' | 'electionTimeoutMs' | 'protocolVersion'
>

export type SharedGroupDependencies = Pick<GroupDependencies, 'heartbeats' | 'budget'>

/** What the partitions of a node have together. */
export const createSharedDependencies = (
  options: NodeOptions,
  dependencies: Pick<GroupDependencies, 'runtime' | 'router' | 'wake'>,
): SharedGroupDependencies => ({
  heartbeats: new CoalescedHeartbeats({ ...raftDefaults, ...options.raft, ...dependencies }),
  budget: new MemoryBudget({ ...storageDefaults, ...options.storage }),
})

/** A group from what recovery found of it; `partition` says what lies in any but the first. `appointed`: see `RaftConfig`. */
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
    ...(appointed && { appointed }),
  }
  const config = { ...raftDefaults, ...options.raft, ...own }
  const { protocolVersion = PROTOCOL_VERSION_MAX } = options
  const given = { ...storageDefaults, ...options.storage }
  const compareIntervalMs = given.compareIntervalMs * (partition === undefined ? 1 : COMPARED_LESS_OFTEN)
  const storage = { ...given, compareIntervalMs }
  const { stateMachine = stateMachineBounds } = storage
  // Where leaders are appointed, clients open their sessions in the log of the cluster.
  const bounds = appointed === undefined ? stateMachine : { ...stateMachine, acceptsExternalSessions: true }
  return new Group({
    ...dependencies,
    id: found.id,
    electionTimeoutMs: config.electionTimeoutMs,
    table: found.table,
    raft: new Raft(config, found.state),
    protocolVersion,
    stateMachine: new StateMachine(found.table, bounds, found.state.log, protocolVersion, partition),
    storage,
  })
}
