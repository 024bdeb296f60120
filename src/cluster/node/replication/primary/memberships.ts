import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { PrimaryPlacement } from '../../../../ports/key-value/primary-settings.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'

/** As the core wants to know it: who counts votes, and only keeps copies besides. */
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

/** Both sets must agree until the store has said which one holds. */
export const betweenSets = (placement: PrimaryPlacement, next: readonly NodeId[]): Membership => ({
  ...membershipOf({ copies: placement.copies, inStep: next }),
  votersOutgoing: placement.inStep.map(nodeId),
})
