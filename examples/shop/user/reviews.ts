import type { Dure, Keyspace } from 'dure'
import { z } from 'zod'
import { Sku } from '../common/contract.ts'
import { KEEP_MS } from '../common/settings.ts'
import { createLeaderless } from '../common/store.ts'
import { wordsOf } from '../common/words.ts'

export const NewReview = z.object({ sku: Sku, text: z.string().trim().min(1).max(300) })
export type NewReview = z.infer<typeof NewReview>

export interface Review extends NewReview {
  readonly id: string
  readonly writtenAtMs: number
}

const RESULTS_MAX = 20

/**
 * A search matches the start of a term, so 녹차 finds 녹차는. Korean also joins nouns without a space, so each Hangul
 * syllable starts a term, and 녹차 finds 제주녹차.
 */
function termsOf(text: string): Set<string> {
  const suffixesOf = (word: string): string[] =>
    Array.from(word.matchAll(/\p{Script=Hangul}/gu), ({ index }) => word.slice(index))
  return new Set(wordsOf(text).flatMap((word) => [word, ...suffixesOf(word)]))
}

/** Accepts reviews on every side of a network partition. A search finds one after the indexer has seen it. */
export class Reviews {
  readonly #dure: Dure
  readonly #reviews: Keyspace<Review>
  /** The inverted index: a review's id under `term/id`. Any node can serve its own replica of it. */
  readonly #terms: Keyspace<string>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#reviews = dure.keyspace('shop-reviews', { consistency: 'eventual' })
    this.#terms = dure.keyspace('shop-review-terms', { consistency: 'eventual' })
  }

  static async open(dure: Dure): Promise<Reviews> {
    await createLeaderless(dure, 'shop-reviews')
    return new Reviews(dure)
  }

  async write(id: string, fields: NewReview): Promise<Review> {
    const review = { ...fields, id, writtenAtMs: Date.now() }
    await this.#reviews.put(id, review, { ttlMs: KEEP_MS })
    return review
  }

  async get(id: string): Promise<Review | undefined> {
    return (await this.#reviews.get(id)).value
  }

  /** Returns the newest reviews that contain every word of the query. */
  async search(query: string): Promise<Review[]> {
    const words = wordsOf(query)
    const entries =
      words.length === 0
        ? await Array.fromAsync(this.#reviews.list())
        : await this.#reviews.getMany(await this.#idsWith(words))
    return entries
      .flatMap(({ value }) => value ?? [])
      .sort((a, b) => b.writtenAtMs - a.writtenAtMs)
      .slice(0, RESULTS_MAX)
  }

  async #idsWith(words: readonly string[]): Promise<string[]> {
    const idsOf = async (prefix: string): Promise<Set<string>> =>
      new Set(await Array.fromAsync(this.#terms.list({ prefix }), ({ value }) => value))
    const [first, ...others] = await Promise.all(words.map(idsOf))
    return [...first!].filter((id) => others.every((ids) => ids.has(id)))
  }

  /**
   * A leaderless keyspace cannot be watched, so the indexer compares the index with the reviews, and repairs the
   * differences. Each run reads all of both, so choose the interval according to their number.
   */
  index(everyMs: number): AsyncDisposable {
    return this.#dure.reconcile<string>(
      'shop-review-index',
      { everyMs },
      {
        source: (signal) => this.#expectedTerms(signal),
        target: (signal) => this.#terms.list({ signal, consistency: 'strong' }),
        mend: ({ key, source }) =>
          source === undefined ? this.#terms.delete(key) : this.#terms.put(key, source),
        settleMs: 0,
      },
    )
  }

  async *#expectedTerms(signal: AbortSignal): AsyncGenerator<{ key: string; value: string }> {
    for await (const { key: id, value } of this.#reviews.list({ signal })) {
      for (const term of termsOf(value.text)) yield { key: `${term}/${id}`, value: id }
    }
  }
}
