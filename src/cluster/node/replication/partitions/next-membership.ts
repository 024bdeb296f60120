import type { NodeId } from '../../../../foundation/ids.ts'
import type { HostedRaft } from '../../../../protocols/raft/hosted-raft.ts'
import type { MembershipChange, MembershipStep } from '../../../../protocols/raft/membership.ts'

/**
 * Returns the next Raft membership change that moves a partition to its assigned nodes (`members`), or undefined if
 * none is due. A joining node first catches up as a learner. A single change then promotes the joining node and removes
 * the leaving node, so the partition never has an extra voter that could be lost.
 */
export function nextMembership(
  raft: Pick<HostedRaft, 'membership' | 'isNearlyCaughtUp'>,
  members: readonly NodeId[],
): MembershipChange | undefined {
  const { voters, votersOutgoing, learners } = raft.membership
  if (votersOutgoing.length > 0 || members.length === 0) return undefined
  const missing = members.filter((node) => !voters.includes(node))
  const unknown = missing.filter((node) => !learners.includes(node))
  if (unknown.length > 0) return change(unknown.map((node) => ({ kind: 'add-learner', node })))
  if (!missing.every((node) => raft.isNearlyCaughtUp(node))) return undefined
  const leaving = [...voters, ...learners].filter((node) => !members.includes(node))
  return change([
    ...missing.map((node) => ({ kind: 'add-voter', node }) as const),
    ...leaving.map((node) => ({ kind: 'remove', node }) as const),
  ])
}

const change = (steps: readonly MembershipStep[]): MembershipChange | undefined =>
  steps.length === 0 ? undefined : { transition: 'auto', steps }
