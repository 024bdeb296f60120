import type { CoreEffect } from './core.ts'

/**
 * The entries that a node knows to be decided. They may be learned in any order, and are delivered in position order.
 */
export class DecidedLog<Entry extends { readonly value: string }> {
  readonly #entries = new Map<number, Entry>()
  #deliveredCount = 0

  /** The first position that is not known to be decided. */
  get next(): number {
    return this.#deliveredCount
  }

  at(place: number): Entry | undefined {
    return this.#entries.get(place)
  }

  learn(place: number, entry: Entry): CoreEffect<never, never>[] {
    if (this.#entries.has(place)) return []
    this.#entries.set(place, entry)
    const told: CoreEffect<never, never>[] = []
    for (
      let next = this.#entries.get(this.#deliveredCount);
      next;
      next = this.#entries.get(this.#deliveredCount)
    ) {
      told.push({ type: 'decided', place: this.#deliveredCount++, value: next.value })
    }
    return told
  }

  from(place: number, countMax: number): { readonly place: number; readonly entry: Entry }[] {
    const found: { place: number; entry: Entry }[] = []
    for (let at = place; at < place + countMax; at++) {
      const entry = this.#entries.get(at)
      if (entry !== undefined) found.push({ place: at, entry })
    }
    return found
  }
}
