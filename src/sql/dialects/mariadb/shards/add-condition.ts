import { StatementCache } from '../../../replicas/statement-cache.ts'
import { tokensOf } from '../replicas/read-only-statement.ts'
import type { Statement } from '../replicas/statement.ts'

/** The text before and after the place of the condition. */
type Around = readonly [before: string, after: string]

const known = new StatementCache((text) => aroundCondition(text) ?? false)

/**
 * The same select, which has no rows unless `condition` holds. Undefined where its place is not certain.
 *
 * A `having` also silences aggregates, but MariaDB then chooses its index as if there were no `limit`. So a statement with a limit gets a `where`; a search takes none
 * that has both a limit and an aggregate.
 */
export function withCondition(
  { method, text, options, values }: Statement,
  condition: string,
): Statement | undefined {
  const around = known.of(text)
  if (around === false) return undefined
  const sql = around[0] + condition + around[1]
  if (typeof options === 'string') return { method, text: sql, options: sql, values }
  // The values of an object may come from a getter of its class.
  return { method, text: sql, options: { ...options, sql, values: (options as Statement).values }, values }
}

function aroundCondition(text: string): Around | undefined {
  const ends = outermostWords(text)
  if (ends === undefined) return undefined
  const endBefore = (...words: string[]) => ends.find((_, i) => words.includes(ends[i + 1]?.word ?? ''))?.end
  // A value may bring a comment that reaches to the end of its line.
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

/** Outside of brackets, with where each ends. A word after a dot is a name, and is given as the dot. */
function outermostWords(
  text: string,
): readonly { readonly word: string; readonly end: number }[] | undefined {
  // Where a text in quotes ends would depend on sql_mode.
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
