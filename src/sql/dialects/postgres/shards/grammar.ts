import { type Grammar, type MergePlan, type Select, unquoted, type Words } from '../../../shards/mergeable.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'
import { wordsOf } from '../replicas/read-only-statement.ts'

export const postgresGrammar: Grammar = { wordsOf, fold: (name) => name, refine }

/**
 * Rejects `order by x collate …` if `x` is an alias for something other than the table's column `x`. With `collate`,
 * PostgreSQL sorts by the table's column, whereas the merge of the shards' results would sort by the alias.
 */
function refine(plan: MergePlan, select: Select): MergePlan {
  for (const [word, next] of select.clauses.get('order') ?? []) {
    if (next !== 'collate') continue
    const name = unquoted(word!)
    if (termsCalled(name, select).every((term) => isColumn(term, name))) continue
    refuseMerge(
      `it orders by ${name} with "collate", which refers to the table's column, but the result has a different column called ${name}`,
      `order by the selected expression itself, as in 'lower(${name}) collate "C"', or give the alias another name`,
    )
  }
  const { clauses, selected, names } = select
  const terms = selected.filter((term) => term.slice(-2).join(' ') !== 'collate "C"')
  const expanded = selected.some((term) => term.at(-1) === '*') ? names : []
  const words = [...terms, ...clauses.get('with')!, ...(clauses.get('from') ?? [])].flat()
  return { ...plan, collatable: [...words.map(unquoted), ...expanded] }
}

/**
 * Returns the select-list expressions that could produce the result column `name`. Empty if the column comes from a
 * `*`.
 */
function termsCalled(name: string, { clauses, selected, names }: Select): readonly Words[] {
  const place = names.indexOf(name)
  if (place < 0) return []
  const stars = selected.flatMap((term, i) => (term.at(-1) === '*' ? [i] : []))
  if (stars.length === 0 || place < stars[0]!) return [selected[place]!]
  // A `*` expands to several columns, so for the terms after it, count the position from the end.
  const shifted = place - names.length + selected.length
  if (shifted > stars.at(-1)!) return [selected[shifted]!]
  const listed = clauses.get('select')!
  const isBetween = (i: number) => i > stars[0]! && i < stars.at(-1)! && !stars.includes(i)
  return selected.filter((_, i) => isBetween(i) && listed[i]!.map(unquoted).includes(name))
}

/** Whether an expression is just the column `name`, optionally with a table qualifier and a collation. */
function isColumn(term: Words, name: string): boolean {
  const plain = term.at(-2) === 'collate' ? term.slice(0, -2) : term
  return unquoted(plain.at(-1)!) === name && plain.every((word, i) => i % 2 === 0 || word === '.')
}
