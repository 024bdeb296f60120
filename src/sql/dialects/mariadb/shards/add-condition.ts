import { StatementCache } from '../../../replicas/statement-cache.ts'
import { tokensOf } from '../replicas/read-only-statement.ts'
import type { Statement } from '../replicas/statement.ts'

/** The SQL before and after the point where the condition is inserted. */
type Around = readonly [before: string, after: string]

const known = new StatementCache((text) => aroundCondition(text) ?? false)

/**
 * Rewrites a select so that it returns no rows unless `condition` holds. Returns undefined if there is no safe place to
 * insert the condition.
 *
 * The condition normally goes into `having`, because an aggregate returns a row even if `where` is false. With
 * `having`, however, MariaDB ignores `limit` when choosing an index, so a statement with a limit uses `where`. That is
 * safe because cross-shard queries cannot have both a limit and an aggregate.
 */
export function withCondition(
  { method, text, options, values }: Statement,
  condition: string,
): Statement | undefined {
  const around = known.of(text)
  if (around === false) return undefined
  const sql = around[0] + condition + around[1]
  if (typeof options === 'string') return { method, text: sql, options: sql, values }
  // Copy `values` explicitly, because it may be a getter on the prototype, which a spread does not copy.
  return { method, text: sql, options: { ...options, sql, values: (options as Statement).values }, values }
}

function aroundCondition(text: string): Around | undefined {
  const ends = outermostWords(text)
  if (ends === undefined) return undefined
  const endBefore = (...words: string[]) => ends.find((_, i) => words.includes(ends[i + 1]?.word ?? ''))?.end
  // An interpolated value may contain a line comment, so the condition starts on a new line.
  if (!ends.some(({ word }) => word === 'limit')) {
    const at = endBefore('order') ?? ends.at(-1)!.end
    return [`${text.slice(0, at)}\nhaving `, ` ${text.slice(at)}`]
  }
  const at = endBefore('group', 'order', 'limit')
  const from = ends.find(({ word }) => word === 'where')?.end
  if (at === undefined) return undefined
  const before =
    from === undefined
      ? `${text.slice(0, at)}\nwhere `
      : `${text.slice(0, from)} (${text.slice(from, at)}\n) and `
  return [before, ` ${text.slice(at)}`]
}

/**
 * Returns the SQL tokens outside parentheses, with their end offsets. A word after a dot, as in `t.limit`, is replaced
 * by `.`, so that it is not mistaken for a keyword.
 */
function outermostWords(
  text: string,
): readonly { readonly word: string; readonly end: number }[] | undefined {
  // Give up if the text has a backslash, because the end of a string literal then depends on the server's `sql_mode`.
  if (text.includes('\\')) return undefined
  const found = []
  let [depth, before] = [0, '']
  for (const { word, end } of tokensOf(text)) {
    if (word === '' || (word === '(' && before === '')) return undefined
    if (word === ')') depth--
    if (depth === 0) found.push({ word: before === '.' ? '.' : word, end })
    if (word === '(') depth++
    before = word
  }
  return found.length === 0 ? undefined : found
}
