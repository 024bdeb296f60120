/**
 * Whether a statement only reads, judged by its words. There are statements that read and are not recognized; they go to the primary, as everything did before
 * there were replicas. What a function does can't be seen in a statement, so `harmless` tells whether the server calls it free of effects.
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
    // "for" stands in substring(… for …), too.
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

/** Words of the language that stand before a bracket and call nothing that has an effect. */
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
 * In turn: blank, comments; texts, with what may stand before them; names in quotes; words, numbers and parameters; texts in dollars; all else. A text that does not end
 * matches nothing.
 */
const TOKEN =
  /(\s+|--[^\n]*)|(?:[eE]'(?:[^'\\]|\\[\s\S]|'')*'|'(?:[^']|'')*')|("(?:[^"]|"")*")|(\$\d+|[\w\u0080-\uffff][\w$\u0080-\uffff]*)|\$([a-z_\u0080-\uffff][\w\u0080-\uffff]*)?\$[\s\S]*?\$\4\$|([^'"\\$])/iy

/** Lower-case words, names in their quotes, and signs. A text is given with one more quote before it, and comments are left out; '' stands for what can't be read, and ends the words. */
export function* wordsOf(text: string): Iterable<string> {
  TOKEN.lastIndex = 0
  for (let at = 0; at < text.length; at = TOKEN.lastIndex) {
    if (text.startsWith('/*', at)) {
      const end = text.indexOf('*/', at)
      // They can be nested, which is rare and hard to follow.
      if (end < 0 || text.slice(at + 2, end).includes('/*')) return yield ''
      TOKEN.lastIndex = end + 2
      continue
    }
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)
    if (found === null) return yield ''
    const [, blank, name, word, , sign] = found
    if (blank !== undefined) continue
    // A semicolon at the very end belongs to no other statement.
    if (sign === ';' && text.slice(TOKEN.lastIndex).trim() === '') return
    yield name ?? word?.toLowerCase() ?? sign ?? `'${found[0]}`
  }
}
