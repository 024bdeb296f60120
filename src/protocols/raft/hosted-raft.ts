import type { NodeId } from '../../foundation/ids.ts'
import type { CatchUpEffect, CatchUpEvent, PathState } from './catch-up-protocol.ts'
import type { Effect } from './effect.ts'
import type { RaftEvent } from './event.ts'
import { Raft } from './raft.ts'

/** The core as Dure's own nodes use it, with the parts of `catch-up-protocol.ts` that `dure/raft` does not offer. */
export class HostedRaft extends Raft {
  override stepWithCatchUp(event: RaftEvent | CatchUpEvent): readonly (Effect | CatchUpEffect)[] {
    return super.stepWithCatchUp(event)
  }

  /** Whether a learner may become a voter, because commits would not wait long for it. */
  override isNearlyCaughtUp(follower: NodeId): boolean {
    return super.isNearlyCaughtUp(follower)
  }

  override pathTo(follower: NodeId): PathState | undefined {
    return super.pathTo(follower)
  }
}
