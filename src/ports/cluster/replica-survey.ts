import type { NodeId } from '../../foundation/ids.ts'

export interface SurveyRequest {
  readonly keyspace: string
  /** The version of the partition map that the caller has read. A member reports only once it has applied it. */
  readonly version: number
}

/** What one member holds of a split keyspace. */
export interface MemberReplicas {
  readonly node: NodeId
  /** Includes replicas of partitions that were split or fenced, and are not yet erased. */
  readonly replicas: readonly SurveyedReplica[]
  /** The partitions that the member is about to create from its replica of an ancestor. */
  readonly starting: readonly number[]
}

export interface SurveyedReplica {
  readonly group: number
  readonly lastTerm: number
  readonly lastIndex: number
  readonly appliedIndex: number
  readonly voters: readonly NodeId[]
  readonly votersOutgoing: readonly NodeId[]
  readonly hasLeader: boolean
}
