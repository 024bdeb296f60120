import type { NodeId } from '../../foundation/ids.ts'
import { mergeReplicaValues, type ReplicaValue } from './replica-value.ts'
import type { RoundEffect, RoundEvent } from './round.ts'

export interface SessionPlan {
  /** The nodes that keep the key. */
  readonly homes: readonly NodeId[]
  /** All other nodes that may hold a copy. */
  readonly substitutes: readonly NodeId[]
  /** A copy with this stamp or a newer one ends the read. Infinity for values that merge: their stamps do not tell what they contain. */
  readonly after: number
  /** Fewer nodes than have each acknowledged write. */
  readonly silentMax: number
}

/**
 * A read that must show a write of its session, where reads and writes need not overlap.
 *
 * It asks all nodes, then the homes again: a substitute may have handed its copy over in between. If no
 * copy is new enough although enough nodes answered, the session asked for more than was written, or its delete is forgotten by now.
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
