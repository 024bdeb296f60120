import type { NodeId } from '../../../../foundation/ids.ts'

/** The node that has acted as a leader with the highest term, ballot or view number. */
export class LeadingNode {
  #node: NodeId | undefined
  #rank = 0

  get node(): NodeId | undefined {
    return this.#node
  }

  /** `rank` is undefined for a message that does not show its sender to be a leader. */
  saw(sender: NodeId, rank: number | undefined): void {
    if (rank === undefined || rank < this.#rank) return
    this.#node = sender
    this.#rank = rank
  }

  forget(node: NodeId): void {
    if (this.#node === node) this.#node = undefined
  }
}
