/** Functions that depend on connection state, or change state outside tables. */
const CONNECTION_FUNCTIONS: ReadonlySet<string> = new Set(
  `connection_id found_rows get_lock is_free_lock is_used_lock last_insert_id last_value lastval nextval release_all_locks release_lock row_count setval`.split(
    ' ',
  ),
)
const FIRST_KEYWORDS: ReadonlySet<string> = new Set(['select', 'with', 'values'])
const WRITE_KEYWORDS: ReadonlySet<string> = new Set([
  'insert',
  'update',
  'delete',
  'replace',
  'into',
  'call',
  'do',
])

/**
 * Whether a statement is read-only, judged by its tokens. If it calls a function that writes, the replica's read-only
 * connection rejects it and it is retried on the primary.
 */
export function isReadOnlyStatement(text: string): boolean {
  let isFirst = true
  let before = ''
  for (const word of wordsOf(text)) {
    if (isFirst && word !== '(') {
      if (!FIRST_KEYWORDS.has(word)) return false
      isFirst = false
    }
    if (word === '(' && CONNECTION_FUNCTIONS.has(before)) return false
    // `@` starts a user variable, which is connection state and so needs the primary. Below, `replace(` is the string
    // function, not the `replace` statement.
    if (word === '' || word === ';' || word === '@') return false
    if (WRITE_KEYWORDS.has(before) && !(before === 'replace' && word === '(')) return false
    if (before === 'for' && word === 'share') return false
    if (before === 'value' && word === 'for') return false
    if (word === 'sql_calc_found_rows') return false
    if (before === 'lock' && word === 'in') return false
    before = word
  }
  return !isFirst && !WRITE_KEYWORDS.has(before)
}

/**
 * Matches one SQL token. The alternatives, in order: whitespace and comments; string literals; quoted identifiers;
 * words; anything else. An unterminated literal does not match.
 */
const TOKEN =
  /(\s+|--(?=\s|$)[^\n]*|#[^\n]*|\/\*(?![!+]|M!)(?:[^*]|\*(?!\/))*\*\/)|('(?:[^'\\]|\\[\s\S]|'')*'|"(?:[^"\\]|\\[\s\S]|"")*")|(`(?:[^`]|``)*`)|([\w$\u0080-\uffff]+)|(\/(?!\*)|[^'"`/])/iy

/**
 * Yields lower-case words and punctuation. Literals and identifiers keep their quotes, and comments are skipped. Yields
 * '' for input that cannot be tokenized, such as an executable comment.
 */
export function* wordsOf(text: string): Iterable<string> {
  for (const { word } of tokensOf(text)) yield word
}

/** Like `wordsOf`, with the end offset of each token. */
export function* tokensOf(text: string): Iterable<{ readonly word: string; readonly end: number }> {
  for (let at = 0; at < text.length; at = TOKEN.lastIndex) {
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)
    if (found === null) return yield { word: '', end: at }
    const [, blank, quoted, name, word, sign] = found
    if (blank !== undefined) continue
    // A trailing semicolon does not start another statement.
    if (sign === ';' && text.slice(TOKEN.lastIndex).trim() === '') return
    yield { word: word?.toLowerCase() ?? sign ?? name ?? quoted!, end: TOKEN.lastIndex }
  }
}
