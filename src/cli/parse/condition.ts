import { InvalidArgumentError } from 'commander'
import { fieldOf } from '../../blocks/keyspace/query/order.ts'

export type Condition = (value: unknown) => boolean
type Literal = string | number | boolean | null
type Test = (field: unknown, given: Literal) => boolean

const WORDS = /"(?:[^"\\]|\\.)*"|'[^']*'|[<>!=]+|[^\s<>!=()"']+|\S/g
const WORDS_MAX = 1_000

/**
 * Builds the test for an ordering operator such as `<`. It is false unless both operands are strings or both are
 * numbers.
 */
const ordered =
  (holds: (field: string | number, given: string | number) => boolean): Test =>
  (field, given) =>
    (typeof given === 'string' || typeof given === 'number') &&
    typeof field === typeof given &&
    holds(field as typeof given, given)

const tests = new Map<string, Test>([
  ['=', (field, given) => (field ?? null) === given],
  ['!=', (field, given) => (field ?? null) !== given],
  ['<', ordered((field, given) => field < given)],
  ['<=', ordered((field, given) => field <= given)],
  ['>', ordered((field, given) => field > given)],
  ['>=', ordered((field, given) => field >= given)],
  [
    'contains',
    (field, given) =>
      Array.isArray(field)
        ? field.includes(given)
        : typeof field === 'string' && field.toLowerCase().includes(String(given).toLowerCase()),
  ],
])

/** Commander parser for a filter such as `name contains "phone" and not (price > 500 or maker.country = "DE")`. */
export function condition(text: string): Condition {
  const words: string[] = text.match(WORDS) ?? []
  if (words.length > WORDS_MAX) throw new InvalidArgumentError(`Use at most ${WORDS_MAX} words.`)
  const take = (word: string): boolean => words[0]?.toLowerCase() === word && words.shift() !== undefined
  const joined = (word: 'and' | 'or', readPart: () => Condition): Condition => {
    const parts = [readPart()]
    while (take(word)) parts.push(readPart())
    return (value) => parts[word === 'and' ? 'every' : 'some']((part) => part(value))
  }
  const readAll = (): Condition => joined('or', () => joined('and', readOne))
  const readOne = (): Condition => {
    if (take('not')) {
      const inner = readOne()
      return (value) => !inner(value)
    }
    if (!take('(')) return comparison(words.splice(0, 3))
    const inner = readAll()
    return take(')') ? inner : expected('")"', words[0])
  }
  const all = readAll()
  return words.length === 0 ? all : expected('"and" or "or"', words[0])
}

function comparison([field, operator, literal]: readonly (string | undefined)[]): Condition {
  if (field === undefined || /^[<>!=()"']/.test(field)) expected('the name of a field', field)
  const test =
    tests.get(operator?.toLowerCase() ?? '') ?? expected(`one of ${[...tests.keys()].join(' ')}`, operator)
  const [path, given] = [field.split('.'), literalOf(literal)]
  return (value) => test(fieldOf(value, path), given)
}

function literalOf(word: string | undefined): Literal {
  if (word !== undefined && /^'.*'$/s.test(word)) return word.slice(1, -1)
  const refuse = () => expected('a number, a quoted string, true, false or null', word)
  if (word === undefined || /^[[{]/.test(word)) return refuse()
  try {
    return JSON.parse(word) as Literal
  } catch {
    return refuse()
  }
}

function expected(what: string, found = 'the end'): never {
  throw new InvalidArgumentError(`Expected ${what}, but found ${found}.`)
}
