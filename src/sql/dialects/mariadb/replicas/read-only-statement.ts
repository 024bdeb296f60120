/** What they do or tell belongs to one connection, or changes something that no table shows. */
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
 * Whether a statement only reads, judged by its words. One that calls a function which writes is refused by a replica, as its connections take no writes, and goes on to the primary.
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
    // Variables belong to a connection; `replace(…)` is a function, too.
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

/** In turn: blank and comments; texts in either quotes; names in quotes; words; all else. A text that does not end matches nothing. */
const TOKEN =
  /(\s+|--(?=\s|$)[^\n]*|#[^\n]*|\/\*(?![!+M])(?:[^*]|\*(?!\/))*\*\/)|('(?:[^'\\]|\\[\s\S]|'')*'|"(?:[^"\\]|\\[\s\S]|"")*")|(`(?:[^`]|``)*`)|([\w$\u0080-\uffff]+)|(\/(?!\*)|[^'"`/])/iy

/** Lower-case words and signs. Texts and names keep their quotes, and comments are left out; '' stands for what can't be read, such as a comment that MariaDB carries out. */
export function* wordsOf(text: string): Iterable<string> {
  for (const { word } of tokensOf(text)) yield word
}

/** The same, each with the place in the text where it ends. */
export function* tokensOf(text: string): Iterable<{ readonly word: string; readonly end: number }> {
  for (let at = 0; at < text.length; at = TOKEN.lastIndex) {
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)
    if (found === null) return yield { word: '', end: at }
    const [, blank, quoted, name, word, sign] = found
    if (blank !== undefined) continue
    // A semicolon at the very end belongs to no other statement.
    if (sign === ';' && text.slice(TOKEN.lastIndex).trim() === '') return
    yield { word: word?.toLowerCase() ?? sign ?? name ?? quoted!, end: TOKEN.lastIndex }
  }
}
