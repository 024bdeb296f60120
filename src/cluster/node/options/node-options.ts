import type { Caller } from '../../../foundation/caller.ts'
import type { DureError } from '../../../foundation/errors.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import type { raftDefaults } from '../../../protocols/raft/config.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { TableStore } from '../../storage/table/table.ts'
import type { NodeWarning } from '../../wire/node-status.ts'
import type { StateMachineBounds } from '../state-machine/state-machine.ts'

export interface NodeOptions {
  /** Chosen once per cluster. Nodes and clients of another cluster are refused. */
  readonly clusterId: string
  readonly nodeId: NodeId
  /** The members a new cluster starts with, and where each of them listens. */
  readonly members: readonly Member[]
  /** Whether an empty data directory may be initialized for this node. */
  readonly initialize: boolean
  /**
   * A random id for the directory, in case it is empty. The node then takes no part until the cluster has admitted that
   * id. Omit it only if the host itself knows that the node has never run, as a simulator does.
   */
  readonly newDirectoryId?: string
  /** Called at intervals while a new directory waits to be admitted, with the reason and what to do. */
  readonly awaitsAdmission?: (reason: string) => void
  /**
   * Whether this is a new cluster whose nodes all start now, so that its first election need not wait for a timeout.
   */
  readonly foundsCluster?: boolean
  /**
   * Joins an existing cluster. The node starts empty, without a membership, and waits for the leader that adds it to
   * send a snapshot. `members` gives its own address and the first addresses to contact.
   */
  readonly join?: boolean
  /** The number of Raft groups that share this node's log. Group 0 is the system group, which holds all keyspaces. */
  readonly groupCount?: number
  readonly openTables: (done: (error: Error | undefined, tables: TableStore | undefined) => void) => void
  /** The highest protocol version that this node supports. Only upgrade tests override `PROTOCOL_VERSION_MAX`. */
  readonly protocolVersion?: number
  readonly raft?: {
    readonly [Name in keyof typeof raftDefaults | keyof typeof batchingDefaults]?: number
  } & {
    readonly slowsIdleHeartbeats?: boolean
  }
  readonly storage?: Partial<StorageOptions>
  /** The group of nodes that may fail together with this one. Replicas are spread over zones. */
  readonly zone?: string | undefined
  readonly healing?: Partial<HealingOptions> | undefined
  /** The warnings that the node's status includes. */
  readonly warnings?: () => readonly NodeWarning[]
  /** Identifies the clients. Omit it if all of them have full access, and work on every format. */
  readonly callers?: CallerSource
  /** Lets log time pass while the node is stopped. Only for a directory, which has a single wall clock. */
  readonly storedClocks?: StoredClocks
}

/** The voters of a new cluster. A node that joins does not know them. */
export const foundersOf = ({ join, members }: NodeOptions): NodeId[] =>
  join === true ? [] : members.map(({ node }) => node)

/** The log time of each group, kept across restarts. */
export interface StoredClocks {
  resume(group: number, appliedMs: number): number
  record(group: number, logTimeMs: number): void
}

/** Identifies the clients that connect to this node. */
export interface CallerSource {
  /** Identifies the user of a connection. Undefined for a cluster member, and for a client with full access. */
  callerOf(from: Endpoint): Caller | undefined
  /** The store format that a client's greeting names. Undefined once its connection has closed. */
  formatOf(from: Endpoint): number | undefined
  /** Sets the handler that is called when a client with restricted permissions connects. */
  onCaller(arrived: (from: Endpoint, caller: Caller) => void): void
}

export interface Member {
  readonly node: NodeId
  /** Where peers and clients connect, `host:port`. */
  readonly address: string
  readonly httpAddress?: string
}

export interface HealingOptions {
  /** How long a member must be down before its replicas are rebuilt elsewhere. The leader's value applies. */
  readonly deadAfterMs: number
  /** The rate at which this node sends data to new replicas. */
  readonly rebuildBytesPerSecond: number
}

export const healingDefaults: HealingOptions = { deadAfterMs: 5 * 60_000, rebuildBytesPerSecond: 8 << 20 }

export const DEAD_AFTER_MS_MIN = 1_000

/** From two heartbeats up to the time after which a leader with a hung disk steps down. */
export const isElectionTimeout = (ms: number): boolean => ms >= 100 && ms <= 5_000
export const ELECTION_TIMEOUT_ADVICE = 'is not a time from 100ms to 5s: write 400ms or 2s'

export interface StorageOptions {
  /** Size limits of the replicated state machine. They must be the same on all nodes, so only tests override them. */
  readonly stateMachine?: StateMachineBounds
  /** Committed bytes that accumulate in memory before they are flushed to the table. */
  readonly flushBytesMax: number
  /**
   * A flush is also triggered when this many bytes of log have been applied since the last one. Otherwise, overwriting
   * the same rows repeatedly would grow the log without ever reaching `flushBytesMax`.
   */
  readonly flushLogBytesMax: number
  /**
   * The maximum time until a change is flushed to the table. The default is long, because flushes slow down log syncs.
   */
  readonly flushIntervalMs: number
  /**
   * The bytes of already flushed log that stay in memory, so that a briefly absent follower needs neither the log files
   * nor a snapshot.
   */
  readonly logKeepBytes: number
  /** Unflushed bytes at which writes are refused until the table has caught up. */
  readonly unflushedBytesMax: number
  /** The total size of the recent changes that all partitions and primary keyspaces of the node keep. */
  readonly feedsBytesMax: number
  readonly segmentBytes: number
  /** The interval at which members compare checksums of their rows, to detect a diverged replica. */
  readonly compareIntervalMs: number
  /** How long leaderless keyspaces keep tombstones. It must exceed the longest message delay. */
  readonly forgetAfterMs: number
}

/**
 * Default settings for how a busy leader batches commands and messages; see `RaftConfig.hedgeIntervalMs` and `Linger`.
 * A message is small, because a follower hears nothing else while one arrives, and on a slow path would start an election.
 */
export const batchingDefaults = { hedgeIntervalMs: 5, lingerMs: 2, appendBytesMax: 128 << 10 } as const

export const storageDefaults: StorageOptions = {
  flushBytesMax: 32 << 20,
  flushLogBytesMax: 96 << 20,
  flushIntervalMs: 60_000,
  logKeepBytes: 16 << 20,
  unflushedBytesMax: 256 << 20,
  feedsBytesMax: 96 << 20,
  segmentBytes: 16 << 20,
  compareIntervalMs: 60_000,
  forgetAfterMs: 60 * 60_000,
}

export type OpenCallback<Value> = (error: DureError | undefined, value: Value | undefined) => void
