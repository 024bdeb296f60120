import type { NodeId } from '../../foundation/ids.ts'
import { isSameWrite, mergeReplicaValues, type ReplicaValue } from './replica-value.ts'
import type { RoundEffect, RoundEvent, RoundPlan } from './round.ts'

export interface ReadPlan extends RoundPlan {
  /** All that answered have the newest copy before the reader gets it, so that no later read gives an older one. */
  readonly repairsFirst: boolean
  /** Where too few nodes answer, what those have is better than nothing. */
  readonly allowsPartialQuorum: boolean
}

/**
 * One read: as many homes are asked as must answer, and others in place of those that are silent or slow. Nodes whose copy is older
 * than the newest are sent that.
 *
 * A substitute counts only if it has the key: it keeps what homes missed, and knows nothing of the rest.
 */
export class ReadRound {
  readonly #plan: ReadPlan
  #needed: number
  /** Not asked yet. */
  readonly #homes: NodeId[]
  readonly #substitutes: NodeId[]
  readonly #waiting = new Set<NodeId>()
  readonly #found = new Map<NodeId, ReplicaValue | undefined>()
  readonly #unresponsive = new Set<NodeId>()
  /** The newest copy so far, and who was sent it. */
  #repairedWith: ReplicaValue | undefined
  readonly #repairing = new Set<NodeId>()
  #isOver = false

  constructor(plan: ReadPlan) {
    this.#plan = plan
    this.#needed = plan.needed
    this.#homes = [...plan.homes]
    this.#substitutes = [...plan.substitutes]
  }

  start(): RoundEffect[] {
    return this.#homes.splice(0, this.#needed).map((home) => this.#readFrom(home))
  }

  step(event: RoundEvent): RoundEffect[] {
    if (this.#isOver) return []
    switch (event.type) {
      case 'found':
        this.#waiting.delete(event.from)
        if (event.copy === undefined && !this.#plan.homes.includes(event.from)) return this.#advance()
        this.#found.set(event.from, event.copy)
        return this.#advance()
      case 'written':
        this.#waiting.delete(event.from)
        this.#found.set(event.from, event.held)
        return this.#advance()
      case 'silent':
        this.#waiting.delete(event.from)
        this.#found.delete(event.from)
        this.#unresponsive.add(event.from)
        return this.#advance()
      case 'slow':
        return this.#readFromOthers(1)
    }
  }

  #advance(): RoundEffect[] {
    const { repairsFirst } = this.#plan
    const needed = this.#needed
    const missing = needed - this.#found.size - this.#waiting.size
    if (this.#found.size < needed) return missing > 0 ? this.#readFromOthers(missing) : []
    const newest = [...this.#found.values()].reduce(mergeReplicaValues, undefined)
    const stale = [...this.#found].filter(([, copy]) => !isSameWrite(copy, newest)).map(([node]) => node)
    if (newest !== undefined && !isSameWrite(newest, this.#repairedWith)) {
      this.#repairedWith = newest
      this.#repairing.clear()
    }
    const repairs = newest === undefined ? [] : this.#repair(stale, newest)
    if (newest !== undefined && repairsFirst && this.#found.size - stale.length < needed) return repairs
    this.#isOver = true
    return [...repairs, { type: 'done', copy: newest }]
  }

  /** Those that were sent it already are left out. */
  #repair(stale: readonly NodeId[], copy: ReplicaValue): RoundEffect[] {
    return stale
      .filter((to) => !this.#repairing.has(to))
      .map((to) => {
        this.#repairing.add(to)
        this.#waiting.add(to)
        return { type: 'write', to, copy }
      })
  }

  #readFromOthers(count: number): RoundEffect[] {
    const others = this.#homes.splice(0, count)
    others.push(...this.#substitutes.splice(0, count - others.length))
    if (others.length > 0 || this.#waiting.size > 0) return others.map((node) => this.#readFrom(node))
    if (this.#plan.allowsPartialQuorum && this.#found.size > 0) {
      this.#needed = this.#found.size
      return this.#advance()
    }
    this.#isOver = true
    return [{ type: 'failed', silent: [...this.#unresponsive], isUnknown: false }]
  }

  #readFrom(to: NodeId): RoundEffect {
    this.#waiting.add(to)
    return { type: 'read', to }
  }
}
