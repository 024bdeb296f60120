import type { GroupId, NodeId } from '../../../foundation/ids.ts'

/**
 * An invariant's state for each node's replica of each group. It is read after every event, so it uses two
 * array lookups instead of a hashed composite key.
 */
export class PerReplica<State> {
  readonly #byGroup: (State | undefined)[][] = []

  get(node: NodeId, group: GroupId): State | undefined {
    const byNode = this.#byGroup[group]
    return byNode === undefined ? undefined : byNode[node]
  }

  set(node: NodeId, group: GroupId, state: State): void {
    while (this.#byGroup.length <= group) this.#byGroup.push([])
    const byNode = this.#byGroup[group]!
    while (byNode.length <= node) byNode.push(undefined)
    byNode[node] = state
  }

  delete(node: NodeId, group: GroupId): void {
    const byNode = this.#byGroup[group]
    if (byNode !== undefined && node < byNode.length) byNode[node] = undefined
  }

  /** Discards the node's state for all groups, after a restart. */
  forget(node: NodeId): void {
    for (const byNode of this.#byGroup) if (node < byNode.length) byNode[node] = undefined
  }

  /** Yields this node's state in each of its groups. */
  *of(node: NodeId): Iterable<State> {
    for (const byNode of this.#byGroup) {
      const state = byNode[node]
      if (state !== undefined) yield state
    }
  }
}
