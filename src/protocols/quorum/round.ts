import type { NodeId } from '../../foundation/ids.ts'
import type { ReplicaValue } from './replica-value.ts'

/** Who takes part in a read or a write of one key. */
export interface RoundPlan {
  /** The nodes that keep the key, in the order in which they should be asked. */
  readonly homes: readonly NodeId[]
  /** Who stands in for homes that do not answer; none where only homes may count. */
  readonly substitutes: readonly NodeId[]
  /** So many nodes must answer. */
  readonly needed: number
}

export type RoundEvent =
  /** An answer to a read. */
  | { readonly type: 'found'; readonly from: NodeId; readonly copy: ReplicaValue | undefined }
  /** An answer to a write, with what the node holds now. */
  | {
      readonly type: 'written'
      readonly from: NodeId
      readonly written: ReplicaValue
      readonly held: ReplicaValue
    }
  /** No answer will come. `isSent`: the node may have got the request. */
  | { readonly type: 'silent'; readonly from: NodeId; readonly isSent: boolean }
  /** Answers take longer than usual: others are asked as well. */
  | { readonly type: 'slow' }

export type RoundEffect =
  | { readonly type: 'read'; readonly to: NodeId }
  | { readonly type: 'write'; readonly to: NodeId; readonly copy: ReplicaValue }
  /** The end, once: `copy` is what was read or written. */
  | { readonly type: 'done'; readonly copy: ReplicaValue | undefined }
  /** The end, once: too few nodes answer. */
  | { readonly type: 'failed'; readonly silent: readonly NodeId[]; readonly isUnknown: boolean }
