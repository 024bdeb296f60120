const STATEMENTS_MAX = 2_000

/** Caches an analysis of statements by their SQL. Applications send few distinct statements. */
export class StatementCache<Verdict extends boolean | object> {
  readonly #classify: (text: string) => Verdict
  readonly #cache = new Map<string, Verdict>()

  constructor(classify: (text: string) => Verdict) {
    this.#classify = classify
  }

  of(text: string): Verdict {
    let known = this.#cache.get(text)
    if (known === undefined) {
      known = this.#classify(text)
      if (this.#cache.size >= STATEMENTS_MAX) this.#cache.clear()
      this.#cache.set(text, known)
    }
    return known
  }

  clear(): void {
    this.#cache.clear()
  }
}
