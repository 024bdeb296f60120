import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import type { GroupLimits } from './group/group-limits.ts'

/** What topics stand on: the log of their events, and a store for what groups have done. */
export interface TopicContext extends BlockContext {
  readonly log: EventLog
  readonly session: ClaimSession
  /** Replaces `GROUP_LIMITS`. */
  readonly groupLimits?: GroupLimits | undefined
}
