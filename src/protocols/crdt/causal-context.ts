/**
 * The changes that a replica has seen, as a list of sequence numbers for each actor (writer). `[5, 8]` means changes 1
 * to 5, and 8.
 */
export type SeenState = Readonly<Record<string, readonly number[]>>

/**
 * The set of changes that a replica has seen, including those since replaced or deleted. Each actor (writer) numbers
 * its changes consecutively, so the set needs only one counter per actor, plus any numbers received after a gap. A gap
 * closes when the missing delta or a full state arrives.
 */
export class CausalContext {
  readonly #upTo = new Map<string, number>()
  readonly #beyond = new Map<string, Set<number>>()

  static from(state: SeenState): CausalContext {
    const seen = new CausalContext()
    seen.merge(state)
    return seen
  }

  has(actor: string, count: number): boolean {
    return count <= (this.#upTo.get(actor) ?? 0) || this.#beyond.get(actor)?.has(count) === true
  }

  /** The highest sequence number seen from this actor. */
  last(actor: string): number {
    let last = this.#upTo.get(actor) ?? 0
    for (const count of this.#beyond.get(actor) ?? []) last = Math.max(last, count)
    return last
  }

  add(actor: string, count: number): void {
    if (this.has(actor, count)) return
    const known = this.#beyond.get(actor) ?? new Set()
    this.#beyond.set(actor, known.add(count))
    this.#closeGap(actor)
  }

  merge(state: SeenState): void {
    for (const [actor, [upTo = 0, ...beyond]] of Object.entries(state)) {
      if (upTo > (this.#upTo.get(actor) ?? 0)) {
        this.#upTo.set(actor, upTo)
        const known = this.#beyond.get(actor) ?? new Set()
        for (const count of known) if (count <= upTo) known.delete(count)
        this.#closeGap(actor)
      }
      for (const count of beyond) this.add(actor, count)
    }
  }

  /** Serializes the context, sorted by actor and sequence number so that equal contexts serialize identically. */
  toJSON(): SeenState {
    const actors = [...new Set([...this.#upTo.keys(), ...this.#beyond.keys()])].sort()
    return Object.fromEntries(
      actors.map((actor) => {
        const beyond = [...(this.#beyond.get(actor) ?? [])].sort((left, right) => left - right)
        return [actor, [this.#upTo.get(actor) ?? 0, ...beyond]]
      }),
    )
  }

  #closeGap(actor: string): void {
    const beyond = this.#beyond.get(actor)
    if (beyond === undefined) return
    let upTo = this.#upTo.get(actor) ?? 0
    while (beyond.delete(upTo + 1)) upTo++
    if (upTo > 0) this.#upTo.set(actor, upTo)
    if (beyond.size === 0) this.#beyond.delete(actor)
  }
}
