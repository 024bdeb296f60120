import type { NodeId } from '../foundation/ids.ts'

/**
 * An input event for a protocol node's state machine (`Core`). A node is created from its saved state, and its first
 * event is `started`.
 */
export type CoreEvent<Message> =
  | { readonly type: 'started' }
  | { readonly type: 'received'; readonly from: NodeId; readonly message: Message }
  /** The named timer fired. */
  | { readonly type: 'timeout'; readonly timer: string }

/** An action that the host must perform. Effects are performed in order. */
export type CoreEffect<Message, Saved> =
  /** Replaces the saved state. It must be durable before any later effect is performed. */
  | { readonly type: 'save'; readonly saved: Saved }
  | { readonly type: 'send'; readonly to: NodeId; readonly message: Message }
  /** Sets the named timer, replacing an earlier one. */
  | { readonly type: 'timer'; readonly timer: string; readonly delayMs: number }
  /** The value at this log position is final. Emitted in position order, starting from 0 after each restart. */
  | { readonly type: 'decided'; readonly place: number; readonly value: string }

/** One node of a protocol, as a pure state machine without a clock, network or disk. */
export interface Core<Message, Saved> {
  step(event: CoreEvent<Message>): readonly CoreEffect<Message, Saved>[]
}

/** A node's view of the current leadership. */
export interface LeadershipView {
  /** The node's term, ballot, epoch or view, depending on the protocol. */
  readonly term: number
  readonly isLeader: boolean
}

/** A node of a consensus protocol that replicates a log of values. */
export interface LogCore<Message, Saved> extends Core<Message, Saved> {
  /** The node's current term, and whether it is the leader. Undefined for a deliberately faulty (Byzantine) node. */
  readonly standing?: LeadershipView
  /**
   * Proposes a value. Clients send it to all nodes and retry until it is decided. Nodes that cannot propose it ignore
   * it.
   */
  propose(value: string): readonly CoreEffect<Message, Saved>[]
}
