/** A word with a larger edit distance is not considered a typo. */
const EDITS_MAX = 3
const TIME_UNIT = /^(?:millis|milliseconds?|s|secs?|seconds?|mins?|minutes?)?$/

/**
 * The known word that the user most likely meant, or undefined if none is close. Case, separators and the time unit of a
 * name that ends in `Ms` do not count as differences.
 *
 * ```ts
 * suggest('list-apend', ['list-append', 'bank']) // 'list-append'
 * suggest('ttl_seconds', ['signal', 'ttlMs']) // 'ttlMs'
 * ```
 */
export function suggest(word: string, known: readonly string[]): string | undefined {
  const letters = lettersOf(word)
  let best: string | undefined
  let bestEdits = EDITS_MAX + 1
  for (const candidate of known) {
    const other = lettersOf(candidate)
    if (letters === other || differsInTimeUnit(letters, other)) return candidate
    const editsMax = Math.min(bestEdits - 1, editsAllowed(letters, other))
    if (Math.abs(letters.length - other.length) > editsMax) continue
    const edits = editsBetween(letters, other)
    if (edits <= editsMax) [best, bestEdits] = [candidate, edits]
  }
  if (best !== undefined || letters.length < 3) return best
  return known.find((candidate) => lettersOf(candidate).startsWith(letters))
}

const lettersOf = (word: string): string => word.toLowerCase().replaceAll(/[-_]/g, '')

const differsInTimeUnit = (letters: string, known: string): boolean =>
  known.endsWith('ms') &&
  letters.startsWith(known.slice(0, -2)) &&
  TIME_UNIT.test(letters.slice(known.length - 2))

function editsAllowed(letters: string, known: string): number {
  // Fewer than half of the characters may change.
  return Math.ceil(Math.max(letters.length, known.length) / 2) - 1
}

/**
 * Returns a hint such as ` (did you mean list-append?)` to append to an error message, or an empty string if no known
 * word is close.
 */
export function didYouMean(word: string, known: readonly string[]): string {
  const meant = suggest(word, known)
  return meant === undefined ? '' : ` (did you mean ${meant}?)`
}

/**
 * The edit distance with insertions, deletions, substitutions and adjacent swaps (Damerau 1964, editing each
 * position once).
 */
function editsBetween(left: string, right: string): number {
  const rows = [Array.from({ length: right.length + 1 }, (_, j) => j)]
  for (let i = 1; i <= left.length; i++) {
    const row = [i]
    const above = rows[i - 1]!
    for (let j = 1; j <= right.length; j++) {
      const change = left[i - 1] === right[j - 1] ? 0 : 1
      let edits = Math.min(above[j]! + 1, row[j - 1]! + 1, above[j - 1]! + change)
      const isSwapped = i > 1 && j > 1 && left[i - 1] === right[j - 2] && left[i - 2] === right[j - 1]
      if (isSwapped) edits = Math.min(edits, rows[i - 2]![j - 2]! + 1)
      row.push(edits)
    }
    rows.push(row)
  }
  return rows[left.length]![right.length]!
}
