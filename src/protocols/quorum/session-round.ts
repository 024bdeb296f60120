import type { NodeId } from '../../foundation/ids.ts'
import { mergeReplicaValues, type ReplicaValue } from './replica-value.ts'
import type { RoundEffect, RoundEvent } from './round.ts'

export interface SessionPlan {
  /** The key's preference list. */
  readonly homes: readonly NodeId[]
  /** All other nodes that may hold the key. */
  readonly substitutes: readonly NodeId[]
  /**
   * The timestamp that the session requires: the read succeeds as soon as it finds a value at least this new. Infinity
   * for CRDTs, whose timestamps do not show which changes they contain.
   */
  readonly after: number
  /**
   * The maximum number of nodes that may fail to respond. It is smaller than the number of nodes that hold each
   * acknowledged write, so at least one of those responds.
   */
  readonly silentMax: number
}

/**
 * A read-your-writes read, for keyspaces whose read and write quorums need not overlap.
 *
 * It queries all nodes, and then the key's regular replicas again, because a fallback node may have handed the write
 * over to them in between (hinted handoff). If enough nodes responded and no value is as new as the session's
 * timestamp, the newest value is returned anyway: either that timestamp is ahead of every write to the key, or the
 * write was a deletion whose tombstone has been removed.
 */
export class SessionRound {
  readonly #plan: SessionPlan
  readonly #stages: (readonly NodeId[])[]
  readonly #waiting = new Set<NodeId>()
  readonly #unresponsive = new Set<NodeId>()
  #newest: ReplicaValue | undefined
  #isOver = false

  constructor(plan: SessionPlan) {
    const { homes, substitutes } = plan
    this.#plan = plan
    this.#stages = [[...homes, ...substitutes], homes]
  }

  start(): RoundEffect[] {
    return this.#nextStage()
  }

  step(event: RoundEvent): RoundEffect[] {
    if (this.#isOver || event.type === 'written' || event.type === 'slow') return []
    this.#waiting.delete(event.from)
    if (event.type === 'silent') this.#unresponsive.add(event.from)
    else this.#newest = mergeReplicaValues(this.#newest, event.copy)
    if ((this.#newest?.stamp ?? 0) >= this.#plan.after) return this.#end(true)
    return this.#waiting.size === 0 ? this.#nextStage() : []
  }

  #nextStage(): RoundEffect[] {
    const nodes = this.#stages.shift()?.filter((node) => !this.#unresponsive.has(node))
    if (nodes === undefined) return this.#end(this.#unresponsive.size <= this.#plan.silentMax)
    for (const node of nodes) this.#waiting.add(node)
    return this.#waiting.size === 0 ? this.#nextStage() : nodes.map((to) => ({ type: 'read', to }))
  }

  #end(isCertain: boolean): RoundEffect[] {
    this.#isOver = true
    if (isCertain) return [{ type: 'done', copy: this.#newest }]
    return [{ type: 'failed', silent: [...this.#unresponsive], isUnknown: false }]
  }
}
