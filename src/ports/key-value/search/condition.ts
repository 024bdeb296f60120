import { refuseArgument } from '../limits.ts'
import { type Budget, comparisons, type Literal } from './comparisons.ts'
import { fieldOf } from './order.ts'

export type Condition = (value: unknown, budget?: Budget) => boolean
type Test = (value: unknown, budget: Budget) => boolean

/** Clients and nodes enforce the same limits, so that a condition is valid on every engine or on none. */
export const conditionLimits = {
  charactersMax: 16_384,
  comparisonsMax: 250,
  /** Each pair of parentheses and each `not` is one level. */
  depthMax: 32,
}

const WORDS = /"(?:[^"\\]|\\.)*"|'[^']*'|[<>!=]+|[^\s<>!=()"']+|\S/g
const COMPARISON_COST = 50
const PATH_STEP_COST = 50

/**
 * Yields the words of a condition. An unclosed quote is a word of its own. A caller must stop there, because each
 * further one would search the rest of the text again.
 */
export function* wordsOf(text: string): Generator<string, undefined> {
  for (const [word] of text.matchAll(WORDS)) yield word
}

/**
 * Parses a filter such as `name contains "phone" and not (price > 500 or maker.country = "DE")`. Throws `invalid` if it
 * is malformed or exceeds the limits.
 */
export function parseCondition(text: string, limits = conditionLimits): Condition {
  const { charactersMax, comparisonsMax, depthMax } = limits
  if (text.length > charactersMax)
    refuseArgument(`the condition has ${text.length} characters`, `use at most ${charactersMax}`)
  const words = wordsOf(text)
  let word = words.next().value
  let count = 0

  const expected = (what: string): never =>
    refuseArgument(
      'the condition is malformed',
      `expected ${what}, but found ${word?.slice(0, 100) ?? 'the end'}`,
    )
  const take = (wanted: string): boolean => {
    if (word?.toLowerCase() !== wanted) return false
    word = words.next().value
    return true
  }
  const read = <Found>(what: string, parse: (word: string) => Found | undefined): Found => {
    const found = word === undefined ? undefined : parse(word)
    if (found === undefined) return expected(what)
    word = words.next().value
    return found
  }
  const readJoined = (joint: 'and' | 'or', readPart: () => Test): Test => {
    const parts = [readPart()]
    while (take(joint)) parts.push(readPart())
    if (parts.length === 1) return parts[0]!
    return (value, budget) => parts[joint === 'and' ? 'every' : 'some']((part) => part(value, budget))
  }
  const readAll = (depth: number): Test => readJoined('or', () => readJoined('and', () => readOne(depth)))
  const readOne = (depth: number): Test => {
    if (depth > depthMax)
      refuseArgument('the condition is nested too deeply', `use at most ${depthMax} levels of "(" and "not"`)
    if (take('not')) {
      const inner = readOne(depth + 1)
      return (value, budget) => !inner(value, budget)
    }
    if (!take('(')) return readComparison(depth)
    const inner = readAll(depth + 1)
    return take(')') ? inner : expected('")"')
  }
  const readComparison = (depth: number): Test => {
    if (++count > comparisonsMax)
      refuseArgument('the condition has too many comparisons', `use at most ${comparisonsMax}`)
    const path = read('the name of a field', (name) =>
      /^[<>!=()"']/.test(name) ? undefined : name.split('.'),
    )
    const operator = read(`one of ${[...comparisons.keys()].join(' ')}`, (name) =>
      comparisons.get(name.toLowerCase()),
    )
    const given = read('a number, a quoted string, true, false or null', literalOf)
    const test = operator(given)
    const cost = COMPARISON_COST * (1 + depth) + PATH_STEP_COST * path.length + String(given).length
    return (value, budget) => {
      budget.left -= cost
      return budget.left >= 0 && test(fieldOf(value, path), budget)
    }
  }

  const all = readAll(0)
  if (word !== undefined) expected('"and" or "or"')
  return (value, budget = { left: Number.POSITIVE_INFINITY }) => all(value, budget)
}

function literalOf(word: string): Literal | undefined {
  if (/^'.*'$/s.test(word)) return word.slice(1, -1)
  if (/^[[{]/.test(word)) return undefined
  try {
    return JSON.parse(word) as Literal
  } catch {
    // The caller reports what it expected.
    return undefined
  }
}
