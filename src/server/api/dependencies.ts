import type { Socket } from 'node:net'
import type { Context } from 'hono'
import type { ManualLeases } from '../../cluster/client/lease/manual-leases.ts'
import type { MembersClient } from '../../cluster/client/members-client.ts'
import type { BackupSource } from '../../cluster/node/backup/backups.ts'
import type { BackupOptions } from '../../cluster/node/backup/cluster-backups.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import type { Caller } from '../../foundation/caller.ts'
import type { DureError } from '../../foundation/errors.ts'
import type { Metric } from '../../metrics/metric.ts'
import type { ClusterOperation } from '../../ports/access/role.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { TlsSource } from '../../runtime/node/network/tls.ts'
import type { FaultControl } from '../faults/fault-control.ts'
import type { Log } from '../log/log.ts'
import type { DashboardState } from '../observer/dashboard-state.ts'
import type { TimelineRange } from '../timeline/timeline.ts'
import type { TimelineJson } from '../timeline/timeline-json.ts'
import type { TraceIntake } from '../traces/trace-intake.ts'
import type { ReaderCheck, Rows } from './require-reader.ts'

/**
 * The minimum speed at which a client must download a backup. The download holds a snapshot open, which prevents the
 * reuse of freed storage pages, so the data file grows meanwhile.
 */
export interface BackupRateFloor {
  /** The base time limit of a backup download, whatever its size. */
  readonly graceMs: number
  /** The minimum download rate. Each time this many bytes are sent, the time limit grows by one second. */
  readonly bytesPerSecondMin: number
}

/** The methods of a cluster node that its HTTP server calls. */
export interface ServedNode {
  status(): NodeStatus
  /** Whether the rows of the blocks have this release's format. Without this method, they have. */
  isMigrated?(): boolean
  metrics(): readonly Metric[]
  openBackup(timeoutMs: number, options?: BackupOptions): Promise<BackupSource>
  /** Stores the current time as that of the last backup. */
  recordBackup(timeoutMs: number): Promise<void>
  timeline(range: TimelineRange): TimelineJson
  /** Resolves when the node's timeline has new data. Without this method, `/v1/timeline` is not served as a stream. */
  timelineChanged?(): Promise<void>
}

/** Leases that HTTP clients keep alive themselves. */
export type ServedLeases = Pick<ManualLeases, 'grant' | 'keepAlive' | 'release' | 'named'>

export type ServedMembers = Pick<MembersClient, 'add' | 'keyspace' | 'promote' | 'remove' | 'setMaintenance'>

/** The dependencies of the routes of a restricted user. */
export interface UserDependencies extends Pick<RouteDependencies, 'store' | 'leases' | 'members'> {
  /** Whether the user's credential is still valid. False once the user is removed or its token is renewed. */
  isKnown(): boolean
  /**
   * The error if the user may not perform a cluster operation, such as monitoring or backup. Undefined if it is
   * allowed.
   */
  refusal(operation: ClusterOperation): DureError | undefined
  /** The error if the user's roles do not allow reading these rows. */
  refusalToRead(rows: Rows): DureError | undefined
  /** Whether the user has the viewer role. Unlike `refusal`, it is neither rate-limited nor audited. */
  isViewer(): boolean
  /** Returns an error if this connection exceeds the user's connection limit. Checked on every request. */
  refusalToConnect(connection: Socket): DureError | undefined
  /** Records an administrative action of the user in the audit log. */
  noted(what: string): void
}

/** Returns the dependencies for a caller's routes, or the reason why the caller is not a valid user. */
export type AuthenticateUser = (caller: Caller) => string | UserDependencies

/** Responds with the console's HTML page, which the dashboard provides. */
export type ServePage = (c: Context, state?: DashboardState) => Response | Promise<Response>

/** The dependencies of the routes. */
export interface RouteDependencies extends ReaderCheck {
  readonly node: ServedNode
  readonly store: KeyValueStore
  readonly leases: ServedLeases
  readonly members: ServedMembers
  /**
   * An unrestricted store, set if `store` is restricted to a user. Metrics and dashboard lists are read from it,
   * because viewers may see those without permission to read the underlying keys.
   */
  readonly overview?: KeyValueStore
  /** Controls fault injection. Undefined on a node that was not started with `--allow-faults`. */
  readonly faults: FaultControl | undefined
  /** Records an administrative action in the audit log. */
  readonly noted?: (what: string) => void
  /** Authorizes the operations that do not go through the store. Absent if all are allowed. */
  readonly refusal?: (operation: ClusterOperation) => DureError | undefined
  /**
   * Whether the user's credential is still valid: false once the user is removed or its token is renewed. Absent for
   * callers with full access.
   */
  readonly isKnown?: () => boolean
  /** Whether the user has the viewer role. Absent for callers with full access. */
  readonly isViewer?: () => boolean
  /** Receives and stores spans. All users share it, because one trace can include spans from several users. */
  readonly traces: TraceIntake
  readonly log: Log
  /** Serves `/`. Without it, that path gets 404. */
  readonly page?: ServePage | undefined
  /** The node's certificates, which it also presents in its requests to other members. */
  readonly tls?: TlsSource | undefined
  /** Allowed `Host` names besides IP addresses and `localhost`, in lower case. */
  readonly hostNames: readonly string[]
  /** Records the latency of each read and write. */
  readonly recordLatency?: (tookMs: number, isError: boolean) => void
  /** Aborts when the server stops, to end long-running requests. Its reason is sent to the client. */
  readonly stopping: AbortSignal
  /** Overrides the minimum download rate of a backup, for tests of slow readers. */
  readonly backupRateFloor?: BackupRateFloor
}
