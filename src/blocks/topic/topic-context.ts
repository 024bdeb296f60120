import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import type { GroupLimits } from './group/group-limits.ts'

/** The dependencies of a topic: the log for its events, and the store for the state of its consumer groups. */
export interface TopicContext extends BlockContext {
  readonly log: EventLog
  readonly session: ClaimSession
  /** Overrides the default memory limits of consumer group members (`GROUP_LIMITS`). */
  readonly groupLimits?: GroupLimits | undefined
  /** Set for the group member that acts for remote consumers. */
  readonly remote?: {
    /** Ends the handlers of a slot that only wait for a poll, so that the slot can move to another member. */
    readonly withdraw: (slot: number) => void
  }
}
