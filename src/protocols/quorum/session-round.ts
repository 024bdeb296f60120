import type { NodeId } from '../../foundation/ids.ts'
import { mergeReplicaValues, type ReplicaValue } from './replica-value.ts'
import type { RoundEffect, RoundEvent } from './round.ts'

export interface SessionPlan {
  /** The key's preference list. */
  readonly homes: readonly NodeId[]
  /** All other nodes that may hold the key. */
  readonly substitutes: readonly NodeId[]
  /**
   * A value with this timestamp or a newer one ends the read. Infinity for CRDTs, whose timestamps do not show which
   * changes they contain.
   */
  readonly after: number
  /** How many nodes may fail to respond. Smaller than the number that hold each acknowledged write. */
  readonly silentMax: number
}

/**
 * A read-your-writes read, for keyspaces whose read and write quorums need not overlap.
 *
 * It queries all nodes, then the home nodes again, because a substitute may have completed a hinted handoff in between.
 * If enough nodes responded and no value is new enough, the session's timestamp is ahead of any write, or its tombstone
 * has been removed.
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
