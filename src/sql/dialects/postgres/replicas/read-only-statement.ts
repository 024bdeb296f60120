/**
 * Whether a statement is read-only, judged by its tokens. Reads that are not recognized go to the primary, which is
 * always safe. For each function that the statement calls, `isSideEffectFree` must report whether the server declares
 * that function free of side effects.
 */
export function isReadOnlyStatement(text: string, isSideEffectFree: (name: string) => boolean): boolean {
  let isFirst = true
  let before = ''
  for (const word of wordsOf(text)) {
    if (isFirst && word !== '(') {
      if (!FIRST_KEYWORDS.has(word)) return false
      isFirst = false
    }
    if (word === '(' && isCall(before) && !isSideEffectFree(nameOf(before))) return false
    // Use the primary for a write keyword, a second statement, input that cannot be tokenized (''), or a row lock such
    // as `for update`. `for` alone does not imply a lock, because it also occurs in `substring(… for …)`.
    if (WRITE_KEYWORDS.has(word) || word === ';' || word === '') return false
    if (before === 'for' && LOCK_KEYWORDS.has(word)) return false
    before = word
  }
  return !isFirst
}

const FIRST_KEYWORDS: ReadonlySet<string> = new Set(['select', 'with', 'values', 'table'])
const WRITE_KEYWORDS: ReadonlySet<string> = new Set([
  'insert',
  'update',
  'delete',
  'merge',
  'into',
  'call',
  'copy',
])
const LOCK_KEYWORDS: ReadonlySet<string> = new Set(['update', 'share', 'no', 'key'])

/** Keywords that can precede a parenthesis without calling a function that has side effects. */
const SQL_KEYWORDS: ReadonlySet<string> = new Set(
  `all and any array as asc between bit by case cast char character coalesce collate cross cube current_time current_timestamp dec decimal desc distinct else end except exists extract filter float
  from full greatest group grouping having in inner intersect interval is join json json_array json_arrayagg json_exists json_objectagg json_query json_scalar
  json_serialize json_table json_value lateral least left like ilike limit localtime localtimestamp materialized natural not nullif numeric offset on
  or order outer over overlay partition position precision recursive right rollup row rows select sets similar some substring table tablesample then time timestamp
  treat trim union using values varchar varying when where window with within`.split(/\s+/),
)

const isCall = (word: string): boolean =>
  /^["\w\u0080-\uffff]/.test(word) && !/^\d/.test(word) && !SQL_KEYWORDS.has(word)

const nameOf = (word: string): string =>
  word.startsWith('"') ? word.slice(1, -1).replaceAll('""', '"') : word

/**
 * Matches one SQL token. The alternatives, in order: whitespace and line comments; string literals with their prefix,
 * which also applies to a continuation on the next line; quoted identifiers; words, numbers and parameters;
 * dollar-quoted strings; anything else. An unterminated literal does not match.
 */
const TOKEN =
  /(\s+|--[^\n\r]*)|(?:[eE]'(?:[^'\\]|\\[\s\S]|''|'[ \t]*[\n\r]\s*')*'|'(?:[^']|'')*')|("(?:[^"]|"")*")|(\$\d+|[\w\u0080-\uffff][\w$\u0080-\uffff]*)|\$([a-zA-Z_\u0080-\uffff][\w\u0080-\uffff]*)?\$[\s\S]*?\$\4\$|([^'"\\$])/y
const COMMENT_MARK = /\/\*|\*\//g

/**
 * Yields lower-case words, quoted identifiers and punctuation, and skips comments. A string literal gets an extra
 * leading quote. Yields '' and stops at input that cannot be tokenized.
 */
export function* wordsOf(text: string): Iterable<string> {
  for (const { word } of tokensOf(text)) yield word
}

/** Like `wordsOf`, with the end offset of each token. */
export const tokensOf = (text: string): Iterable<SqlToken> => withoutTrailingSemicolons(tokenize(text))

interface SqlToken {
  readonly word: string
  /** The offset after the token. */
  readonly end: number
}

/** Omits semicolons that no other token follows, because they do not start another statement. */
function* withoutTrailingSemicolons(tokens: Iterable<SqlToken>): Iterable<SqlToken> {
  const semicolons: SqlToken[] = []
  for (const token of tokens) {
    if (token.word === ';') semicolons.push(token)
    else {
      if (semicolons.length > 0) yield* semicolons.splice(0)
      yield token
    }
  }
}

function* tokenize(text: string): Iterable<SqlToken> {
  for (let at = 0; at < text.length;) {
    if (text.startsWith('/*', at)) {
      at = endOfComment(text, at)
      if (at < 0) return yield { word: '', end: text.length }
      continue
    }
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)
    if (found === null) return yield { word: '', end: text.length }
    at = TOKEN.lastIndex
    const [, blank, name, word, , sign] = found
    if (blank !== undefined) continue
    yield { word: name ?? word?.toLowerCase() ?? sign ?? `'${found[0]}`, end: at }
  }
}

/** The offset after the block comment at `start`, or -1 if it is unterminated. Comments nest. */
function endOfComment(text: string, start: number): number {
  COMMENT_MARK.lastIndex = start
  let depth = 0
  for (let mark = COMMENT_MARK.exec(text); mark !== null; mark = COMMENT_MARK.exec(text)) {
    depth += mark[0] === '/*' ? 1 : -1
    if (depth === 0) return COMMENT_MARK.lastIndex
  }
  return -1
}
