/**
 * Answers for people who look at the same: what one of them asked for is told to the others for a moment. An answer that took long is
 * told for longer, so that questions never take more than a fiftieth of the time.
 */
export class SharedAnswers {
  readonly #holdMs: number
  readonly #holdMsMax: number
  readonly #answers = new Map<string, { untilMs: number; readonly answer: Promise<unknown> }>()

  constructor(holdMs: number, holdMsMax = HOLD_MS_MAX) {
    this.#holdMs = holdMs
    this.#holdMsMax = holdMsMax
  }

  /** `ask` is called where nobody asked for the same lately, and always when the answer has to be `fresh`. */
  get<Answer>(
    question: string,
    ask: () => Promise<Answer>,
    { isFresh = false }: { readonly isFresh?: boolean } = {},
  ): Promise<Answer> {
    const beganMs = performance.now()
    for (const [asked, { untilMs }] of this.#answers) if (untilMs <= beganMs) this.#answers.delete(asked)
    const known = this.#answers.get(question)
    if (known !== undefined && !isFresh) return known.answer as Promise<Answer>
    const answer = ask()
    const shared = { untilMs: Number.POSITIVE_INFINITY, answer }
    this.#answers.set(question, shared)
    const hold = (): void => {
      const nowMs = performance.now()
      shared.untilMs = nowMs + Math.min(this.#holdMsMax, Math.max(this.#holdMs, REST * (nowMs - beganMs)))
    }
    answer.then(hold, () => {
      // The next one may have more luck.
      if (this.#answers.get(question) === shared) this.#answers.delete(question)
    })
    return answer
  }
}

/** Of the time that an answer took. */
const REST = 50
const HOLD_MS_MAX = 10_000
