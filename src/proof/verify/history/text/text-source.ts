import { type FilePosition, HistoryError } from '../history-error.ts'

/**
 * A sliding window over chunked text, for the EDN and JSON readers. It holds the text since the last `pin`,
 * so that errors can name any position in the current form.
 *
 * For speed, readers access `text` and `at` directly. At the end of `text` they call `refill`, which changes
 * both.
 */
export class TextSource {
  text = ''
  at = 0
  readonly #chunks: Iterator<string>
  #isEnded = false
  #pinned = 0
  #line = 1
  /**
   * The index in `text` at which the line of the last `pin` position begins; negative if the start of that line was
   * discarded.
   */
  #lineStart = 0
  /** The index of the first newline at or after `#pinned`, or the length of `text` if none has been read yet. */
  #newline = 0

  constructor(chunks: Iterable<string>) {
    this.#chunks = chunks[Symbol.iterator]()
  }

  /**
   * Marks `at` as the earliest position that is still needed, so that the next `refill` can discard the text before it.
   */
  pin(): void {
    while (this.#newline < this.at) {
      this.#line++
      this.#lineStart = this.#newline + 1
      this.#newline = this.#newlineFrom(this.#lineStart)
    }
    this.#pinned = this.at
  }

  /** The line of the pinned position. */
  get line(): number {
    return this.#line
  }

  /**
   * Loads more input into `text`, and returns false if there is none. It reads at least as much as is already buffered,
   * so that one very long value is still parsed in linear time.
   */
  refill(): boolean {
    if (this.#isEnded) return false
    const kept = this.text.slice(this.#pinned)
    const parts = [kept]
    let added = 0
    while (added === 0 || added < kept.length) {
      const next = this.#chunks.next()
      if (next.done) {
        this.#isEnded = true
        break
      }
      parts.push(next.value)
      added += next.value.length
    }
    const newlineBefore = this.#newline - this.#pinned
    this.text = parts.join('')
    this.at -= this.#pinned
    this.#lineStart -= this.#pinned
    this.#pinned = 0
    this.#newline = newlineBefore < kept.length ? newlineBefore : this.#newlineFrom(kept.length)
    return added > 0
  }

  /** The character at `at`; -1 at the end. */
  peek(): number {
    if (this.at < this.text.length || this.refill()) return this.text.charCodeAt(this.at)
    return -1
  }

  /** Buffers at least `length` characters from `at`, unless the input ends first. */
  ensure(length: number): void {
    while (this.text.length - this.at < length && this.refill());
  }

  /** Closes the source of the chunks, such as a file, even if input remains. */
  close(): void {
    this.#isEnded = true
    this.#chunks.return?.()
  }

  /** Yields the remaining text, for line-based readers. */
  *rest(): Generator<string> {
    if (this.at < this.text.length) yield this.text.slice(this.at)
    this.text = ''
    this.at = 0
    if (!this.#isEnded) yield* { [Symbol.iterator]: () => this.#chunks }
  }

  /** The line and column of an index in `text` at or after the last pin. */
  placeOf(at: number): FilePosition {
    let line = this.#line
    let lineStart = this.#lineStart
    for (let newline = this.#newline; newline < at; newline = this.#newlineFrom(lineStart)) {
      line++
      lineStart = newline + 1
    }
    return { line, column: at - lineStart + 1 }
  }

  /** Describes the text at an index, for an error message. */
  describe(at = this.at): string {
    if (at >= this.text.length) return 'the end of the text'
    const character = this.text.codePointAt(at)!
    if (character === 10 || character === 13) return 'the end of the line'
    const word = /^[^\s,()[\]{}"]{1,30}/u.exec(this.text.slice(at, at + 30))
    return JSON.stringify(word?.[0] ?? String.fromCodePoint(character))
  }

  error(expected: string, advice: string, found = this.describe(), at = this.at): HistoryError {
    return new HistoryError({ found, expected, advice, ...this.placeOf(at) })
  }

  #newlineFrom(at: number): number {
    const newline = this.text.indexOf('\n', at)
    return newline === -1 ? this.text.length : newline
  }
}
