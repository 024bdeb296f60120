import { DureError } from '../../foundation/errors.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type { KeyRange, WatchOptions } from '../../ports/key-value/key-value-store.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import type { Change, Watch } from '../../ports/key-value/watch.ts'
import { Call } from '../core/call.ts'
import { compactedError, type Feed } from './feed.ts'
import { cursorOf, END_OF_COMMIT, type FeedPosition, positionOf } from './feed-position.ts'
import type { FeedChange } from './recent-changes.ts'

const BEGIN_MS = 30_000
const RETRY_DELAY_MS = 200

/** Reads pages of the feed as its reader takes them: a slow reader holds nothing but its place. */
export class PostgresWatch implements Watch {
  readonly ready: Promise<Cursor>
  readonly #feed: Feed
  readonly #range: KeyRange
  readonly #signal: AbortSignal | undefined
  readonly #over = new AbortController()
  readonly #onEnd: (watch: PostgresWatch) => void
  #history = ''
  #position: FeedPosition | undefined
  #end: { readonly error: unknown } | undefined

  constructor(
    feed: Feed,
    range: KeyRange,
    { from, signal }: WatchOptions,
    onEnd: (watch: PostgresWatch) => void,
  ) {
    this.#feed = feed
    this.#range = range
    this.#signal = signal
    this.#onEnd = onEnd
    this.ready = this.#begin(from)
    this.ready.catch((error: unknown) => this.end(error))
    if (signal?.aborted) this.#aborted()
    else signal?.addEventListener('abort', this.#aborted, { once: true })
  }

  get cursor(): Cursor | undefined {
    return this.#position && cursorOf(this.#history, this.#position)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Change, void, undefined> {
    try {
      await this.ready.catch(() => undefined)
      while (this.#end === undefined) {
        const { changes, upTo } = await this.#next()
        for (const change of changes) {
          if (this.#end !== undefined) break
          this.#position = change
          yield this.#toChange(change)
        }
        if (this.#end !== undefined) break
        this.#position = upTo
        const interest = {
          range: this.#range,
          passed: (position: FeedPosition) => void (this.#position = position),
        }
        if (changes.length === 0) await this.#feed.changed(upTo, this.#over.signal, interest)
      }
      if (this.#end?.error !== undefined) throw this.#end.error
    } finally {
      this.end(undefined)
    }
  }

  async close(): Promise<void> {
    this.end(undefined)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end(undefined)
  }

  end(error: unknown): void {
    if (this.#end !== undefined) return
    this.#end = { error }
    this.#signal?.removeEventListener('abort', this.#aborted)
    this.#over.abort()
    this.#onEnd(this)
  }

  /** Through restarts of the server, for as long as they take. */
  async #next(): Promise<Awaited<ReturnType<Feed['after']>>> {
    for (;;) {
      try {
        return await this.#feed.after(this.#range, this.#position!)
      } catch (error) {
        if (this.#end !== undefined) return { changes: [], upTo: this.#position! }
        if (!(error instanceof DureError && error.retryable)) {
          this.end(error)
          return { changes: [], upTo: this.#position! }
        }
        await new Call(RETRY_DELAY_MS).pause(RETRY_DELAY_MS)
      }
    }
  }

  async #begin(from: Cursor | undefined): Promise<Cursor> {
    const asked = from === undefined ? undefined : positionOf(from)
    const { history, commits } = await this.#feed.now(new Call(BEGIN_MS))
    if (this.#end?.error !== undefined) throw this.#end.error
    if (asked !== undefined && asked.history !== history) throw compactedError()
    const position =
      asked === undefined
        ? { commit: commits, ordinal: END_OF_COMMIT }
        : { commit: asked.commit, ordinal: asked.ordinal }
    // Says `compacted` now, and not at the first change.
    await this.#feed.after(this.#range, position)
    this.#history = history
    this.#position = position
    return cursorOf(history, position)
  }

  #toChange({ key, value, commit, ordinal }: FeedChange): Change {
    const version = versionFromNumber(commit)
    const cursor = cursorOf(this.#history, { commit, ordinal })
    return value === undefined
      ? { kind: 'delete', key, version, cursor }
      : { kind: 'put', key, value, version, cursor }
  }

  readonly #aborted = (): void =>
    this.end(new DureError('aborted', 'the signal of this watch fired', { cause: this.#signal?.reason }))
}
