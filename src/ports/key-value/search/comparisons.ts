import { types } from 'node:util'

export type Literal = string | number | boolean | null

/**
 * The work that an evaluation may still do, in units of about one nanosecond in the worst case. Once `left` is
 * negative, comparisons are skipped, and the result of the condition is meaningless.
 */
export interface Budget {
  left: number
}

export type FieldTest = (field: unknown, budget: Budget) => boolean

const FOLD_CASE_COST = 16

/** Gives the dates and bigints of a schema or a codec the types that a condition can name. */
function comparable(field: unknown): unknown {
  if (typeof field === 'bigint') return Number(field)
  return typeof field === 'object' && types.isDate(field) ? field.toJSON() : (field ?? null)
}

/** An operator such as `<` is false unless both operands are strings or both are numbers. */
const ordered =
  (holds: (field: string | number, given: string | number) => boolean) =>
  (given: Literal): FieldTest =>
  (field) => {
    const found = comparable(field)
    const isOrdered = typeof given === 'string' || typeof given === 'number'
    return isOrdered && typeof found === typeof given && holds(found as typeof given, given)
  }

/** Lower case alone depends on a letter's position, as in `ς` and `σ`. Upper case alone leaves `ẞ` and `ß` different. */
const foldCase = (text: string): string => text.toLowerCase().toUpperCase()

function contains(given: Literal): FieldTest {
  const part = foldCase(String(given))
  // In the worst case, a search compares the whole part at each position.
  const cost = FOLD_CASE_COST + part.length
  return (field, budget) => {
    const found = comparable(field)
    if (typeof found !== 'string' && !Array.isArray(found)) return false
    budget.left -= found.length * cost
    if (budget.left < 0) return false
    return typeof found === 'string'
      ? foldCase(found).includes(part)
      : found.some((element) => comparable(element) === given)
  }
}

/** The operators of the condition language. Each builds the test of a field from the literal on its right. */
export const comparisons: ReadonlyMap<string, (given: Literal) => FieldTest> = new Map([
  ['=', (given: Literal) => (field: unknown) => comparable(field) === given],
  ['!=', (given: Literal) => (field: unknown) => comparable(field) !== given],
  ['<', ordered((field, given) => field < given)],
  ['<=', ordered((field, given) => field <= given)],
  ['>', ordered((field, given) => field > given)],
  ['>=', ordered((field, given) => field >= given)],
  ['contains', contains],
])
