const TEXTS_MAX = 2_000

/** Remembers what was found of statements by their texts: programs send few different ones. */
export class JudgedTexts<Verdict extends boolean | object> {
  readonly #judge: (text: string) => Verdict
  readonly #known = new Map<string, Verdict>()

  constructor(judge: (text: string) => Verdict) {
    this.#judge = judge
  }

  of(text: string): Verdict {
    let known = this.#known.get(text)
    if (known === undefined) {
      known = this.#judge(text)
      if (this.#known.size >= TEXTS_MAX) this.#known.clear()
      this.#known.set(text, known)
    }
    return known
  }

  clear(): void {
    this.#known.clear()
  }
}
