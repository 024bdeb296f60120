import type { Dure, Keyspace } from '../../src/entries/index.ts' // 'dure' in a project of your own

/** Appended to a post's indexed text while its index entries are being updated. It is not a word. */
const UNFINISHED = '\0'

const wordsOf = (text = ''): ReadonlySet<string> => new Set(text.toLowerCase().match(/[\p{L}\p{N}]{1,100}/gu))

/** Accepts posts on any side of a network partition. A search finds a post once the indexer has processed it. */
export class Posts {
  readonly #dure: Dure
  readonly #posts: Keyspace<string>
  /** The text of each post as it was indexed. */
  readonly #indexed: Keyspace<string>
  /** The index: a post's id under `word/id`. An isolated node searches its local replica. */
  readonly #words: Keyspace<string>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#posts = dure.keyspace('posts')
    this.#indexed = dure.keyspace('indexed-posts')
    this.#words = dure.keyspace('post-words', { consistency: 'eventual' })
  }

  static async open(dure: Dure): Promise<Posts> {
    await dure.createKeyspace('posts', { write: 1, read: 1 })
    return new Posts(dure)
  }

  async write(id: string, text: string): Promise<void> {
    await this.#posts.put(id, text)
  }

  async read(id: string): Promise<string | undefined> {
    return (await this.#posts.get(id)).value
  }

  /** The ids of the posts with this word. */
  async search(word: string): Promise<string[]> {
    const ids: string[] = []
    for await (const { value } of this.#words.list({ prefix: `${word.toLowerCase()}/` })) ids.push(value)
    return ids
  }

  /** Keeps the index up to date. Only one of the processes that call this runs the indexer. */
  index(everyMs: number): AsyncDisposable {
    return this.#dure.reconcile<string>(
      'post-index',
      { everyMs },
      {
        source: (signal) => this.#posts.list({ signal }),
        target: (signal) => this.#indexed.list({ signal }),
        mend: ({ key, source, target }) => this.#reindex(key, source, target),
        settleMs: 0,
      },
    )
  }

  async #reindex(id: string, text: string | undefined, before: string | undefined): Promise<void> {
    const words = wordsOf(text)
    // If this process dies halfway, the next run knows every word that may be indexed, even if the post has changed
    // again.
    await this.#indexed.put(id, [...wordsOf(`${before ?? ''} ${text ?? ''}`), UNFINISHED].join(' '))
    for (const word of wordsOf(before)) if (!words.has(word)) await this.#words.delete(`${word}/${id}`)
    await Promise.all([...words].map((word) => this.#words.put(`${word}/${id}`, id)))
    await (text === undefined ? this.#indexed.delete(id) : this.#indexed.put(id, text))
  }
}
