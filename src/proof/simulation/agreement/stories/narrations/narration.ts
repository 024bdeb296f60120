import type { CoreEvent, LeadershipView } from '../../../../../protocols/core.ts'
import type { Words } from '../../../../../protocols/story/story.ts'

/** A sentence template, in which `WHO`, `WHOM` and `WHAT` are placeholders for nodes and values. */
export interface Sentence extends Words {
  readonly what?: Words
  /** Whether this sums up the other sentences of its instant, and so follows them. */
  readonly isConclusion?: true
  /** Explains something that is about to happen. It is told once in a run, as the next step. */
  readonly explanation?: Words
}

/** How a protocol is narrated. */
export interface Narration<Message, Saved = unknown> {
  /** The steps that precede the first event. */
  readonly introduction?: readonly Words[]
  /**
   * Narrates that a message is sent, or returns undefined to leave it out. The message may still be lost, so the
   * sentence must not describe its effect on the receiver.
   */
  say(message: Message): Sentence | undefined
  /** The kind of a message, such as `vote request`. */
  name(message: Message): Words
  /**
   * If the message shows that its sender is a leader, returns the sender's term, ballot or view number. The sender with
   * the highest number is shown as the leader.
   */
  leads(message: Message): number | undefined
  /** Told when a node acts as the leader while its predecessor is still running. */
  readonly takeover?: Words
  /** Narrates a change of a node's role, which `event` has caused. */
  sayRole?(before: LeadershipView, after: LeadershipView, event: CoreEvent<Message>): Sentence | undefined
  /** Narrates a change of a node's durable state. */
  saySaved?(before: Saved | undefined, after: Saved, peers: readonly Peer<Saved>[]): readonly Sentence[]
  /** Narrates that a node has decided `WHAT`, in the protocol's own terms. */
  sayDecided?(isLeader: boolean): Words
}

export interface Peer<Saved> {
  readonly isRunning: boolean
  readonly saved: Saved | undefined
}
