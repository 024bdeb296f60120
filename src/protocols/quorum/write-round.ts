import type { NodeId } from '../../foundation/ids.ts'
import { isNewerValue, isSameWrite, type ReplicaValue } from './replica-value.ts'
import { type RoundEffect, type RoundEvent, type RoundPlan, shortfall } from './round.ts'

/** Returns `copy` with a timestamp newer than that of `than`, or undefined if the write has expired. */
export type Restamp = (copy: ReplicaValue, than: ReplicaValue) => ReplicaValue | undefined

/**
 * The state machine of one quorum write. The write is sent to every node in the key's preference list, and succeeds
 * once enough nodes hold it durably.
 *
 * A node with a slow clock can give the write an older timestamp than an already acknowledged write. So if a response
 * reveals a newer value, the write is resent once, with a newer timestamp. Such a value is always revealed if quorums
 * are strict (read + write > copies) and any two write quorums overlap (write > copies / 2).
 */
export class WriteRound {
  readonly #plan: RoundPlan
  readonly #restamp: Restamp
  #value: ReplicaValue
  #isRestamped = false
  readonly #waiting = new Set<NodeId>()
  readonly #written = new Set<NodeId>()
  readonly #unresponsive = new Set<NodeId>()
  readonly #substitutes: NodeId[]
  #newest: ReplicaValue
  #isSent = false
  #isOver = false

  constructor(plan: RoundPlan, copy: ReplicaValue, restamp: Restamp) {
    this.#plan = plan
    this.#value = copy
    this.#newest = copy
    this.#restamp = restamp
    this.#substitutes = [...plan.substitutes]
  }

  /** The nodes that have stored the write. */
  get holders(): readonly NodeId[] {
    return [...this.#written]
  }

  start(): RoundEffect[] {
    return this.#plan.homes.map((home) => this.#send(home))
  }

  step(event: RoundEvent): RoundEffect[] {
    if (this.#isOver) return []
    switch (event.type) {
      case 'written': {
        // If the write was resent with a newer timestamp, ignore responses to the earlier attempt.
        if (!isSameWrite(event.written, this.#value)) return []
        this.#waiting.delete(event.from)
        this.#written.add(event.from)
        if (isNewerValue(event.held, this.#newest)) this.#newest = event.held
        return shortfall(this.#plan, [...this.#written]) > 0 ? [] : this.#advance()
      }
      case 'silent':
        this.#waiting.delete(event.from)
        this.#unresponsive.add(event.from)
        this.#isSent ||= event.isSent
        return this.#sendToSubstitutes([...this.#waiting])
      case 'slow':
        return this.#sendToSubstitutes([])
      case 'found':
        return []
    }
  }

  #advance(): RoundEffect[] {
    if (this.#newest === this.#value || this.#isRestamped) {
      this.#isOver = true
      return [{ type: 'done', copy: this.#value }]
    }
    this.#isRestamped = true
    this.#isSent = true
    const restamped = this.#restamp(this.#value, this.#newest)
    if (restamped === undefined) return [this.#fail()]
    this.#value = restamped
    this.#newest = this.#value
    const again = [...new Set([...this.#plan.homes, ...this.#written])].filter(
      (node) => !this.#unresponsive.has(node),
    )
    this.#written.clear()
    this.#waiting.clear()
    return again.map((node) => this.#send(node))
  }

  /**
   * Sends the write to as many fallback nodes as are needed to reach the write quorum (sloppy quorum). `expected` are
   * the nodes that were already sent the write, and are still expected to acknowledge it.
   */
  #sendToSubstitutes(expected: readonly NodeId[]): RoundEffect[] {
    const effects: RoundEffect[] = []
    let missing = shortfall(this.#plan, [...this.#written, ...expected])
    for (; missing > 0 && this.#substitutes.length > 0; missing--) {
      effects.push(this.#send(this.#substitutes.shift()!))
    }
    const isPossible = shortfall(this.#plan, [...this.#written, ...this.#waiting]) === 0
    return isPossible ? effects : [...effects, this.#fail()]
  }

  #fail(): RoundEffect {
    this.#isOver = true
    const isUnknown = this.#isSent || this.#written.size > 0 || this.#waiting.size > 0
    return { type: 'failed', silent: [...this.#unresponsive], isUnknown }
  }

  #send(to: NodeId): RoundEffect {
    this.#waiting.add(to)
    return { type: 'write', to, copy: this.#value }
  }
}
