import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { PrimaryPlacement } from '../../../../ports/key-value/primary-settings.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'

/** A placement as a Raft membership: in-sync replicas are voters, and the others are learners. */
export const membershipOf = ({
  copies,
  inStep,
}: Pick<PrimaryPlacement, 'copies' | 'inStep'>): Membership => ({
  voters: inStep.map(nodeId),
  votersOutgoing: [],
  learners: copies.filter((replica) => !inStep.includes(replica)).map(nodeId),
  learnersNext: [],
  autoLeave: false,
})

/** A joint membership: both sets must agree until the store confirms which one applies. */
export const betweenSets = (placement: PrimaryPlacement, next: readonly NodeId[]): Membership => ({
  ...membershipOf({ copies: placement.copies, inStep: next }),
  votersOutgoing: placement.inStep.map(nodeId),
})
