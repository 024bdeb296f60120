import type { KeyspaceAccess } from '../../cluster/wire/keyspace-access.ts'
import type {
  KeyspaceStatus,
  LaggingReplica,
  NodeStatus,
  NodeWarning,
} from '../../cluster/wire/node-status.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import type { BlockStatistics, SecondStatistics, StateChange } from '../timeline/timeline-json.ts'

/** The state of a node's process. `silent` means that the node does not respond, although it was not stopped. */
export type ProcessState = 'starting' | 'running' | 'paused' | 'dead' | 'silent'

export interface ProcessStateChange {
  readonly at_ms: number
  readonly life: ProcessState
  /** How the process ended, or its last error message. */
  readonly ending?: string
}

/** The new data of one node. Its timestamps are by the clock of the dashboard's server. */
export interface NodeUpdate {
  readonly node: number
  /** The node's HTTP address. */
  readonly http: string
  readonly lives: readonly ProcessStateChange[]
  readonly states: readonly StateChange[]
  readonly seconds: readonly SecondStatistics[]
  readonly blocks: readonly BlockStatistics[]
  /** The status from the node's last response. */
  readonly status: Pick<NodeStatus, 'log_bytes' | 'version' | 'last_index' | 'partitions'> | null
}

/** The response of `GET /v1/dashboard`. */
export interface DashboardState {
  readonly now_ms: number
  /**
   * When this server started observing the cluster. If it changes, the server has restarted and earlier `round` values
   * no longer apply.
   */
  readonly began_ms: number
  /** The version of this state. Pass it as `?after=` in the next request to get only newer data. */
  readonly round: number
  readonly cluster_id: string
  /** The voting members according to the newest status. Learners do not count towards a majority. */
  readonly voters: readonly number[]
  /**
   * Used to show the CLI equivalent of each button: `program` is the command name, and `where` holds the flags that
   * select this cluster. Null for a read-only dashboard.
   */
  readonly commands: { readonly program: string; readonly where: string } | null
  readonly nodes: readonly NodeUpdate[]
  /** The current health of members and keyspaces. Absent if no node responds. */
  readonly health?: ClusterHealth
  /** Set only by `dure dashboard`, for a store that has no Dure nodes. */
  readonly store?: StoreState
}

export interface ClusterHealth {
  /** The keyspaces with settings that are not healthy. */
  readonly keyspaces: readonly KeyspaceStatus[]
  /** What works in each keyspace; absent if every call works through every node that responds. */
  readonly access?: readonly KeyspaceAccess[]
  /** Set if `keyspaces` counts only the replicas on one side of a network partition, because no side has a leader. */
  readonly is_one_sided?: true
  readonly dead: readonly number[]
  readonly maintenance: boolean
  /** The warnings of all nodes that respond; absent if there are none. */
  readonly warnings?: readonly NodeWarning[]
  /** The replicas that are catching up; absent if there are none. */
  readonly catching_up?: readonly LaggingReplica[]
}

export interface StoreState {
  /** The engine's display name, such as `PostgreSQL`. */
  readonly engine: string
  readonly durability: Guarantees['durability']
  /** The error of the latest health probe, which is a strong read. */
  readonly problem?: string
}

/** One node's entry in the response of `GET /v1/dashboard/copies`. */
export interface KeyReplica {
  readonly node: number
  readonly version: number | null
}
