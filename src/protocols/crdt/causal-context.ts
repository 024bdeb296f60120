/** For each actor the changes that are known: all up to the first number, and each of those after it. */
export type SeenState = Readonly<Record<string, readonly number[]>>

/**
 * Which changes a replica has heard of, those that were replaced or deleted since among them. It is small, because an actor counts its
 * changes without gaps; a gap closes when the lost message, or the whole state, arrives.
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

  /** The highest that is known of this actor. */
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

  /** In the order of names and numbers, so that what knows the same looks the same. */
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
