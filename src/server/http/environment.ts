import type { Socket } from 'node:net'
import type { HttpBindings } from '@hono/node-server'
import type { ManualLeases } from '../../cluster/client/manual-leases.ts'
import type { MembersClient } from '../../cluster/client/members-client.ts'
import type { BackupSource } from '../../cluster/node/backup/backups.ts'
import type { BackupOptions } from '../../cluster/node/backup/cluster-backups.ts'
import type { NodeStatus } from '../../cluster/node/host/status.ts'
import type { Caller } from '../../foundation/caller.ts'
import type { DureError } from '../../foundation/errors.ts'
import type { ClusterOperation } from '../../ports/access/role.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { TlsSource } from '../../runtime/node/tls.ts'
import type { FaultControl } from '../faults/fault-control.ts'
import type { Log } from '../log/log.ts'
import type { Metric } from '../metrics/metric.ts'
import type { TimelineRange } from '../timeline/timeline.ts'
import type { TimelineJson } from '../timeline/timeline-json.ts'
import type { TraceIntake } from '../traces/trace-intake.ts'

/** How slow a reader may be: pages that an open snapshot still shows cannot be used again, and the table grows. */
export interface BackupRateFloor {
  /** Given to every reader. */
  readonly graceMs: number
  /** And so much more for what was sent. */
  readonly bytesPerSecondMin: number
}

/** The node as its HTTP server sees it. */
export interface ServedNode {
  status(): NodeStatus
  metrics(): readonly Metric[]
  openBackup(timeoutMs: number, options?: BackupOptions): Promise<BackupSource>
  timeline(range: TimelineRange): TimelineJson
  /** Resolves when the timeline has news. Without it, the timeline is not served as a stream. */
  timelineChanged?(): Promise<void>
}

/** Leases that HTTP clients keep alive themselves. */
export type ServedLeases = Pick<ManualLeases, 'grant' | 'keepAlive' | 'release' | 'named'>

export type ServedMembers = Pick<MembersClient, 'add' | 'keyspace' | 'promote' | 'remove'>

/** What the routes of a user stand on who may not do everything. */
export interface UserDependencies extends Pick<RouteDependencies, 'store' | 'leases' | 'members'> {
  /** False once the user is removed, or has another token. */
  isKnown(): boolean
  /** Why a user may not see how nodes are, or take a backup; undefined for one who may. */
  refusal(operation: ClusterOperation): DureError | undefined
  /** Why a connection is one too many; undefined when the user may have it. Asked with each request. */
  refusalToConnect(connection: Socket): DureError | undefined
  /** Hears what the user changes about the cluster. */
  noted(what: string): void
}

/** Answers why a caller is no user at all, or with what its routes stand on. */
export type AuthenticateUser = (caller: Caller) => string | UserDependencies

/** What the routes stand on. */
export interface RouteDependencies {
  readonly node: ServedNode
  readonly store: KeyValueStore
  readonly leases: ServedLeases
  readonly members: ServedMembers
  /** What figures and contents are read from, where `store` is that of a user: whoever sees how nodes are sees those of all. */
  readonly overview?: KeyValueStore
  /** Undefined on a node that was not started with `--allow-faults`. */
  readonly faults: FaultControl | undefined
  /** Hears what is changed about the cluster. */
  readonly noted?: (what: string) => void
  /** Why whatever is not asked of the store is refused; left out where nothing is. */
  readonly refusal?: (operation: ClusterOperation) => DureError | undefined
  /** False once the user is removed, or has another token; left out for those who may do everything. */
  readonly isKnown?: () => boolean
  /** Of all users: a trace goes through programs of several. */
  readonly traces: TraceIntake
  readonly log: Log
  /** The certificate with which this node asks other members. */
  readonly peerTls?: TlsSource | undefined
  /** By which requests may ask for this node besides IP addresses and `localhost`; in lower case. */
  readonly hostNames: readonly string[]
  /** Hears how long each read and write took. */
  readonly recordLatency?: (tookMs: number, isError: boolean) => void
  /** Fires when the server stops: whatever would go on for long ends. Its reason is for the client. */
  readonly stopping: AbortSignal
  /** For tests of slow readers. */
  readonly backupRateFloor?: BackupRateFloor
}

/** Hono's type for "on Node": the raw request is at hand. */
export interface NodeEnv {
  Bindings: HttpBindings
}
