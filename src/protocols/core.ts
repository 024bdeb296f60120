import type { NodeId } from '../foundation/ids.ts'

/** What happens to one node of a protocol. A core is made from what it saved, and `started` is its first event. */
export type CoreEvent<Message> =
  | { readonly type: 'started' }
  | { readonly type: 'received'; readonly from: NodeId; readonly message: Message }
  /** The timer of that name went off. */
  | { readonly type: 'timeout'; readonly timer: string }

/** What a host must do, in the order given. */
export type CoreEffect<Message, Saved> =
  /** Replaces what was saved before, and is durable before any later effect happens. */
  | { readonly type: 'save'; readonly saved: Saved }
  | { readonly type: 'send'; readonly to: NodeId; readonly message: Message }
  /** Replaces the timer of that name. */
  | { readonly type: 'timer'; readonly timer: string; readonly delayMs: number }
  /** The log has this value at this place, for ever. Told in order of places, from 0 in each life of the node. */
  | { readonly type: 'decided'; readonly place: number; readonly value: string }

/** One node of a protocol: it owns no clock, no network and no disk. */
export interface Core<Message, Saved> {
  step(event: CoreEvent<Message>): readonly CoreEffect<Message, Saved>[]
}

/** What a node believes about who leads. */
export interface LeadershipView {
  /** Its term, ballot, epoch or view. */
  readonly term: number
  readonly isLeader: boolean
}

/** A node that agrees with others on a log of values. */
export interface LogCore<Message, Saved> extends Core<Message, Saved> {
  /** A liar has none. */
  readonly standing?: LeadershipView
  /** What a client asks of all nodes, again and again until the value is decided. Nodes that cannot help ignore it. */
  propose(value: string): readonly CoreEffect<Message, Saved>[]
}
