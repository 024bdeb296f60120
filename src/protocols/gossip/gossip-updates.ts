import type { NodeId } from '../../foundation/ids.ts'

/**
 * A gossiped claim that a node is alive or suspected, at a given incarnation number. Only the node itself raises its
 * incarnation, and it does so to refute a suspicion.
 */
export interface GossipUpdate {
  readonly node: NodeId
  readonly incarnation: number
  readonly isSuspect: boolean
}

/** Maximum number of updates per message. */
const UPDATES_MAX = 64

/** The updates that a node still has to disseminate: the latest one about each member. */
export class GossipUpdates {
  readonly #pending = new Map<NodeId, { readonly update: GossipUpdate; sendsLeft: number }>()

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  add(update: GossipUpdate, sends: number): void {
    this.#pending.set(update.node, { update, sendsLeft: sends })
  }

  /** Takes the updates for one message, preferring those sent least often. */
  take(): GossipUpdate[] {
    const news = [...this.#pending.values()]
    if (news.length > UPDATES_MAX) news.sort((left, right) => right.sendsLeft - left.sendsLeft)
    return news.slice(0, UPDATES_MAX).map((each) => {
      if (--each.sendsLeft === 0) this.#pending.delete(each.update.node)
      return each.update
    })
  }
}
