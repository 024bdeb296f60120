import type { NodeId } from '../../../foundation/ids.ts'
import type { HostedRaft } from '../../../protocols/raft/hosted-raft.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Command } from '../../wire/command/command.ts'
import type { DiskGuard } from '../options/disk-guard.ts'
import type { MemoryBudget } from '../options/memory-budget.ts'
import type { StoredClocks } from '../options/node-options.ts'
import type { RebuildThrottle } from '../options/rebuild-throttle.ts'
import type { OpenRequest } from '../routing/open-requests.ts'
import type { CatchUpWindows } from './catch-up-windows.ts'
import type { GroupObserver } from './group-observer.ts'
import type { HousekeepingDependencies } from './housekeeping.ts'
import type { MemberRequestDependencies } from './members/member-requests.ts'
import type { SearchQueue } from './requests/search-queue.ts'
import type { CoalescedHeartbeats } from './time/coalesced-heartbeats.ts'

/** What the host gives to a Raft group and its components. */
export interface GroupDependencies extends HousekeepingDependencies {
  readonly raft: HostedRaft
  readonly log: Log
  readonly heartbeats: CoalescedHeartbeats
  /** Undefined for the system group, whose share of the memory is reserved. */
  readonly budget: MemoryBudget | undefined
  readonly diskGuard: DiskGuard
  readonly throttle: RebuildThrottle
  readonly windows: CatchUpWindows
  readonly searches: SearchQueue
  readonly addressOf: (node: NodeId) => string
  readonly areReplicasMoving: () => boolean
  readonly electionTimeoutMs: number
  /** The longest time that a command waits for others to be batched with it; see `Linger`. */
  readonly lingerMs: number
  readonly storedClocks?: StoredClocks | undefined
  /** Called when the members, their records or the leader change. */
  readonly membersChanged: () => void
  /** Asks whether a node may be removed from the cluster. A refusal says what blocks the removal. */
  readonly askToLeave: MemberRequestDependencies['askToLeave']
  /**
   * Called before the leader proposes a command, to coordinate leases between the system group and the partitions; see
   * `LeaseShares.admit`.
   */
  readonly shareLeases: (command: Command, request: OpenRequest, propose: (own: OpenRequest) => void) => void
  /**
   * The id of the cluster's history. Watch cursors contain it, so that a cursor from another cluster is recognized; see
   * `CursorPosition`.
   */
  readonly history: number
  readonly observer: GroupObserver
  /**
   * Called when this replica could win an election and needs a term to be assigned to it. Used only by primary-replica
   * keyspaces, whose replicas do not choose their own terms; see `RaftConfig.appointed`.
   */
  readonly wantsTerm?: () => void
}
