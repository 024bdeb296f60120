const slots = 256

/**
 * A cache that interns the few names that a history repeats in every event. Without it, each occurrence would be a
 * separate slice of the input, and a slice keeps the whole input string in memory.
 */
export class InternedWords {
  readonly #words: string[] = new Array<string>(slots).fill('')

  slice(text: string, start: number, end: number): string {
    const length = end - start
    if (length === 0) return ''
    const slot =
      (length +
        31 * text.charCodeAt(start) +
        7 * text.charCodeAt(end - 1) +
        text.charCodeAt(start + (length >> 1))) &
      (slots - 1)
    const known = this.#words[slot]!
    if (known.length === length && text.startsWith(known, start)) return known
    const word = text.slice(start, end)
    this.#words[slot] = word
    return word
  }
}
