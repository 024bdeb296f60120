import type { NodeStatus } from '../../cluster/node/host/status.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import type { BlockStatistics, SecondStatistics, StateChange } from '../../server/timeline/timeline-json.ts'

/** `silent`: nobody stopped it, and it does not answer. */
export type ProcessState = 'starting' | 'running' | 'paused' | 'dead' | 'silent'

export interface ProcessStateChange {
  readonly at_ms: number
  readonly life: ProcessState
  /** How it ended, and what it said last. */
  readonly ending?: string
}

/** What is new of one node. Its times are by the clock of the server that shows them. */
export interface NodeUpdate {
  readonly node: number
  /** Where it answers over HTTP. */
  readonly http: string
  readonly lives: readonly ProcessStateChange[]
  readonly states: readonly StateChange[]
  readonly seconds: readonly SecondStatistics[]
  readonly blocks: readonly BlockStatistics[]
  /** As it last answered. */
  readonly status: Pick<NodeStatus, 'log_bytes' | 'version' | 'last_index' | 'partitions'> | null
}

/** The answer of `GET /v1/dashboard`. */
export interface DashboardState {
  readonly now_ms: number
  /** When this server began to look: rounds of another one mean nothing. */
  readonly began_ms: number
  /** Asked with `?after=`, only what came later is told. */
  readonly round: number
  readonly cluster_id: string
  /** Members by the newest status; those without a vote are not counted for a majority. */
  readonly voters: readonly number[]
  /** What commands in a terminal begin with, and how they find this cluster; null where the page can only look. */
  readonly commands: { readonly program: string; readonly where: string } | null
  readonly nodes: readonly NodeUpdate[]
  /** Only from `dure dashboard`, for a store that has no nodes of ours. */
  readonly store?: StoreState
}

export interface StoreState {
  /** `PostgreSQL`. */
  readonly engine: string
  readonly durability: Guarantees['durability']
  /** Why a strong read has just failed. */
  readonly problem?: string
}

/** What `GET /v1/dashboard/copies` tells of one node. */
export interface KeyReplica {
  readonly node: number
  readonly version: number | null
}

/** What the buttons of the page do: the body of `POST /v1/dashboard/actions`. */
export type Action = ClusterAction | DataAction

export type DataAction =
  | {
      readonly command: 'dead-letter replay' | 'dead-letter discard'
      readonly of: string
      readonly id: string
    }
  /** In the keyspace `default`; `by` is the node that is asked, and no other. */
  | {
      readonly command: 'put'
      readonly key: string
      readonly value: string
      readonly by?: number | undefined
    }
  | { readonly command: 'queue pause' | 'queue resume'; readonly queue: string }

export type ClusterAction =
  | { readonly command: 'kill' | 'start' | 'pause' | 'resume'; readonly node: number }
  | { readonly command: 'partition'; readonly split: string }
  | { readonly command: 'heal' }
