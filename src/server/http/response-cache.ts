/**
 * Answers for people who look at the same: what one of them asked for is told to the others for a moment. An answer that took long is
 * told for longer, so that questions never take more than a fiftieth of the time.
 */
export class ResponseCache {
  readonly #ttlMs: number
  readonly #ttlMsMax: number
  readonly #entries = new Map<string, { untilMs: number; readonly answer: Promise<unknown> }>()

  constructor(holdMs: number, holdMsMax = TTL_MS_MAX) {
    this.#ttlMs = holdMs
    this.#ttlMsMax = holdMsMax
  }

  /** `ask` is called where nobody asked for the same lately, and always when the answer has to be `fresh`. */
  get<Result>(
    query: string,
    ask: () => Promise<Result>,
    { isFresh = false }: { readonly isFresh?: boolean } = {},
  ): Promise<Result> {
    const beganMs = performance.now()
    for (const [asked, { untilMs }] of this.#entries) if (untilMs <= beganMs) this.#entries.delete(asked)
    const known = this.#entries.get(query)
    if (known !== undefined && !isFresh) return known.answer as Promise<Result>
    const response = ask()
    const shared = { untilMs: Number.POSITIVE_INFINITY, answer: response }
    this.#entries.set(query, shared)
    const hold = (): void => {
      const nowMs = performance.now()
      shared.untilMs = nowMs + Math.min(this.#ttlMsMax, Math.max(this.#ttlMs, TTL_FACTOR * (nowMs - beganMs)))
    }
    response.then(hold, () => {
      // The next one may have more luck.
      if (this.#entries.get(query) === shared) this.#entries.delete(query)
    })
    return response
  }
}

/** Of the time that an answer took. */
const TTL_FACTOR = 50
const TTL_MS_MAX = 10_000
