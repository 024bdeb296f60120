import { createHash } from 'node:crypto'
import type { Dure, Keyspace } from '../../src/entries/index.ts' // 'dure' in a project of your own

const KEEP_MS = 10 * 60_000
const WAIT_MS = 60_000

interface Question {
  readonly model: string
  readonly version: number
  readonly input: string
}

type Infer<Answer> = (question: Question, signal: AbortSignal) => Promise<Answer>

/** Computes each result once for all callers in all processes. If the computing process dies, a waiting one takes over. */
export class InferenceCache<Answer> {
  readonly #dure: Dure
  readonly #infer: Infer<Answer>
  readonly #answers: Keyspace<Answer>
  /** Callers in this process share one lock request. */
  readonly #pending = new Map<string, Promise<Answer>>()

  constructor(dure: Dure, infer: Infer<Answer>) {
    this.#dure = dure
    this.#infer = infer
    this.#answers = dure.keyspace('answers')
  }

  ask(question: Question): Promise<Answer> {
    const { model, version, input } = question
    const key = createHash('sha256')
      .update(JSON.stringify([model, version, input]))
      .digest('hex')
    const answer =
      this.#pending.get(key) ?? this.#find(key, question).finally(() => this.#pending.delete(key))
    this.#pending.set(key, answer)
    return answer
  }

  async #find(key: string, question: Question): Promise<Answer> {
    // The result for a model version never changes, so any replica can serve it.
    const cached = await this.#answers.get(key, { consistency: 'eventual' })
    if (cached.exists) return cached.value
    return this.#dure.lock(
      `inference/${key}`,
      async ({ signal }) => {
        const meanwhile = await this.#answers.get(key)
        if (meanwhile.exists) return meanwhile.value
        const answer = await this.#infer(question, signal)
        await this.#answers.put(key, answer, { ttlMs: KEEP_MS })
        return answer
      },
      { waitMs: WAIT_MS },
    )
  }
}
