import { wordsOf } from './read-only-statement.ts'

const OPENING_WORD = /\b(begin|start|autocommit)\b/i
const BEGIN = /^(begin( work)?$|start transaction\b|xa (start|begin) )/
const END = /^((commit|rollback)( work)?( and no chain)?( (no )?release)?$|xa (commit|rollback) )/
const AUTOCOMMIT =
  /(?:^set|,) (?:session |local |@ @ (?:(?:session|local) \. )?)?`?autocommit`? (?:: )?= (\S+)/
const OFF = /^['"]?(0|off|false)['"]?$/i
/** The semicolons in a routine or a compound statement do not end statements of the query. */
const HAS_BODY =
  /^(create (.+ )?(procedure|function|trigger|event)|alter (.+ )?event|begin not|if|case|loop|while|repeat|for) /

/**
 * Whether the text of a query shows that it leaves a transaction open, or autocommit off. It does not show what a
 * procedure or an executable comment does.
 */
export function leavesTransactionOpen(text: string): boolean {
  if (!OPENING_WORD.test(text)) return false
  let isOpen = false
  let isManual = false
  for (const statement of statementsOf(text)) {
    if (statement === undefined || HAS_BODY.test(statement)) return false
    if (BEGIN.test(statement)) isOpen = true
    else if (END.test(statement)) isOpen = false
    const value = statement.startsWith('set ') ? AUTOCOMMIT.exec(statement)?.[1] : undefined
    if (value === undefined) continue
    // Turning autocommit on commits.
    if (isManual && !OFF.test(value)) isOpen = false
    isManual = OFF.test(value)
  }
  return isOpen || isManual
}

/** Yields the words of each statement, joined by spaces, and undefined for input that cannot be tokenized. */
function* statementsOf(text: string): Iterable<string | undefined> {
  let words: string[] = []
  for (const word of wordsOf(text)) {
    if (word === '') return yield undefined
    if (word === ';') {
      yield words.join(' ')
      words = []
    } else words.push(word)
  }
  yield words.join(' ')
}
