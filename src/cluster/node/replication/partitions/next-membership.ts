import type { NodeId } from '../../../../foundation/ids.ts'
import type { MembershipChange, MembershipStep } from '../../../../protocols/raft/membership.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'

/** How many entries a new node may lag when it becomes a voter. */
const LAG_MAX = 1_000

/**
 * Returns the next Raft membership change that moves a partition to its assigned nodes (`members`), or undefined if
 * none is due. A joining node first catches up as a learner. A single change then promotes the joining node and removes
 * the leaving node, so the partition never has an extra voter that could be lost.
 */
export function nextMembership(
  { membership, progress, lastIndex }: Pick<Raft, 'membership' | 'progress' | 'lastIndex'>,
  members: readonly NodeId[],
): MembershipChange | undefined {
  const { voters, votersOutgoing, learners } = membership
  if (votersOutgoing.length > 0 || members.length === 0) return undefined
  const missing = members.filter((node) => !voters.includes(node))
  const unknown = missing.filter((node) => !learners.includes(node))
  if (unknown.length > 0) return change(unknown.map((node) => ({ kind: 'add-learner', node })))
  const lags = (node: NodeId): boolean => {
    const { matchIndex = 0, state } = progress.find(({ id }) => id === node) ?? {}
    return state !== 'replicate' || lastIndex - matchIndex > LAG_MAX
  }
  if (missing.some(lags)) return undefined
  const leaving = [...voters, ...learners].filter((node) => !members.includes(node))
  return change([
    ...missing.map((node) => ({ kind: 'add-voter', node }) as const),
    ...leaving.map((node) => ({ kind: 'remove', node }) as const),
  ])
}

const change = (steps: readonly MembershipStep[]): MembershipChange | undefined =>
  steps.length === 0 ? undefined : { transition: 'auto', steps }
