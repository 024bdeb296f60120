import { tokensOf, wordsOf } from './read-only-statement.ts'

/**
 * How a statement affects a transaction. `end` is a commit or a prepare. A `setting` takes no snapshot. On a shard it
 * therefore precedes the ownership check, which does.
 */
export type StatementKind = 'begin' | 'setting' | 'end' | 'rollback' | 'savepoint' | 'rows'

/** One statement of a query, or several consecutive ones of the kind `rows`. */
export interface QueryPart {
  readonly text: string
  readonly kind: StatementKind
}

const KINDS: readonly (readonly [RegExp, StatementKind])[] = [
  [/^(begin|start) /, 'begin'],
  [/^(set|lock) /, 'setting'],
  [/^((commit|end) |prepare transaction (?!as |\())/, 'end'],
  [/^(savepoint|release|rollback (\w+ )?to) /, 'savepoint'],
  [/^(rollback|abort) /, 'rollback'],
]
const OPENING_WORD = /\b(begin|start)\b/i
const ENDING_WORD = /\b(commit|rollback|abort|end|prepare)\b/i
const ENDING_AFTER_SEMICOLON = /;\s*(commit|rollback|abort|end)\b/i

export const isEnding = (kind: StatementKind): boolean => kind === 'end' || kind === 'rollback'

/** Splits a query into at least one part. */
export function partsOf(text: string): readonly QueryPart[] {
  const parts: QueryPart[] = []
  for (const statement of statementsOf(text)) {
    const start = `${statement.words.slice(0, 3).join(' ')} `
    const kind = KINDS.find(([form]) => form.test(start))?.[1] ?? 'rows'
    const isContinued = kind === 'rows' && parts.at(-1)?.kind === 'rows'
    parts.push({ kind, text: (isContinued ? parts.pop()!.text : '') + statement.text })
  }
  return parts.length > 0 ? parts : [{ text, kind: 'rows' }]
}

/** Whether a query would end the open transaction. */
export function endsTransaction(text: string): boolean {
  if (!ENDING_WORD.test(text)) return false
  if (partsOf(text).some(({ kind }) => isEnding(kind))) return true
  // Without `standard_conforming_strings`, the server accepts literals that the tokenizer does not.
  return ENDING_AFTER_SEMICOLON.test(text) && [...wordsOf(text)].includes('')
}

/** Whether a query that starts outside a transaction ends inside one. */
export function leavesTransactionOpen(text: string): boolean {
  if (!OPENING_WORD.test(text)) return false
  let isOpen = false
  for (const part of partsOf(text)) {
    if (part.kind === 'begin') isOpen = true
    else if (isEnding(part.kind)) isOpen &&= / and chain( ;)?$/.test([...wordsOf(part.text)].join(' '))
  }
  return isOpen
}

/** Whether a query may have committed some of its work although it failed. */
export const mayCommitPart = (text: string): boolean =>
  endsTransaction(text) ||
  [...statementsOf(text)].some(({ words }) => words[0] === 'call' || words[0] === 'do')

/** Yields the statements that are not empty. A semicolon in a rule's actions or a function's body does not end one. */
function* statementsOf(text: string): Iterable<{ readonly text: string; readonly words: readonly string[] }> {
  let words: string[] = []
  let from = 0
  let depth = 0
  let isInBody = false
  for (const { word, end } of tokensOf(text)) {
    if (word === ';' && depth === 0 && !isInBody) {
      if (words.length > 0) yield { text: text.slice(from, end), words }
      words = []
      from = end
      continue
    }
    const before = words.at(-1)
    if (word === '(') depth++
    else if (word === ')') depth--
    else if (word === 'atomic' && before === 'begin' && depth === 0 && isRoutine(words)) isInBody = true
    else if (word === 'end' && (before === ';' || before === 'atomic')) isInBody = false
    words.push(word)
  }
  if (words.length > 0) yield { text: text.slice(from), words }
}

const isRoutine = (words: readonly string[]): boolean =>
  /^create (or replace )?(function|procedure) /.test(words.slice(0, 5).join(' '))
