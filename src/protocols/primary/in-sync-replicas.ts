import type { NodeId } from '../../foundation/ids.ts'
import type { QuorumSizes } from '../raft/config.ts'

/** What a primary knows of the copies. */
export interface ReplicaSetView {
  readonly self: NodeId
  /** All that should keep the keyspace. */
  readonly copies: readonly NodeId[]
  /** Those that count now, the primary among them. */
  readonly inStep: readonly NodeId[]
  readonly sizes: QuorumSizes
  /** It does not belong to the cluster any more, or holds up the others by its silence. */
  readonly mustLeave: (copy: NodeId) => boolean
  /** It has all that is acknowledged, on its disk. */
  readonly isCaughtUp: (copy: NodeId) => boolean
}

/** A write that only one node has is lost with it. */
const IN_SYNC_MIN = 2

/**
 * The copies that should count from now on; undefined while it stays as it is. One leaves or comes at a time, or takes the place of
 * another one.
 *
 * What is acknowledged must be on as many of the new set as that asks for. The primary sees to it that later writes are on enough of both
 * sets until the store has said which one holds.
 */
export function nextInSyncReplicas(view: ReplicaSetView): readonly NodeId[] | undefined {
  const { self, copies, inStep, sizes, mustLeave, isCaughtUp } = view
  const leaving = inStep.find((copy) => copy !== self && mustLeave(copy))
  const coming = copies.find((copy) => !inStep.includes(copy) && !mustLeave(copy) && isCaughtUp(copy))
  if (leaving === undefined && coming === undefined) return undefined
  const next = [...inStep.filter((copy) => copy !== leaving), ...(coming === undefined ? [] : [coming])]
  const isSafe =
    next.filter((copy) => copy === self || isCaughtUp(copy)).length >= sizes.toCommit(next.length)
  if (!isSafe || next.length < Math.min(IN_SYNC_MIN, copies.length)) return undefined
  return next.sort((left, right) => left - right)
}

/** The nodes that should keep a keyspace: those that do and still belong to the cluster, and others in place of the rest. */
export function nextReplicas(
  copies: readonly NodeId[],
  { members, count }: { readonly members: readonly NodeId[]; readonly count: number },
): readonly NodeId[] {
  const staying = copies.filter((copy) => members.includes(copy))
  const others = members.filter((member) => !staying.includes(member))
  return [...staying, ...others].slice(0, Math.max(staying.length, count)).sort((left, right) => left - right)
}
