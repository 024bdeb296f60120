import { types } from 'node:util'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { comparisons } from '../../../ports/key-value/search/comparisons.ts'
import { wordsOf } from '../../../ports/key-value/search/condition.ts'

const EXAMPLE = 'as in condition`name contains $' + '{term}`'

/**
 * Builds a condition for `keyspace.query` from a template. Each value becomes one literal, so that text from a user
 * cannot change the meaning of the condition.
 *
 * ```ts
 * await products.query({ where: condition`name contains ${term} and price < ${priceMax}` })
 * ```
 *
 * Throws `invalid` unless each value follows an operator, outside quotes, and is a string, a finite number, a boolean,
 * null or a valid `Date`.
 */
export function condition(
  template: TemplateStringsArray,
  ...values: readonly (string | number | boolean | null | Date)[]
): string {
  if (!Array.isArray(template?.raw))
    refuseArgument(`condition was called with ${described(template)}`, `use it as a template tag, ${EXAMPLE}`)
  // The raw text keeps the backslashes of quoted strings, which belong to the condition language.
  return template.raw
    .map((part, at) => {
      if (at === values.length) return part
      if (!endsWithOperator(part))
        refuseArgument(
          `the value after ${described(part)} is misplaced`,
          `put it after an operator, without quotes, ${EXAMPLE}`,
        )
      return `${part.trimEnd()} ${literalFor(values[at])}`
    })
    .join('')
}

function endsWithOperator(part: string): boolean {
  let last = ''
  for (last of wordsOf(part)) if (last === '"' || last === "'") return false
  return comparisons.has(last.toLowerCase())
}

function literalFor(value: unknown): string {
  const isLiteral = value === null || typeof value === 'string' || typeof value === 'boolean'
  if (isLiteral || Number.isFinite(types.isDate(value) ? value.getTime() : value))
    return JSON.stringify(value)
  return refuseArgument(
    `a value of the condition is ${described(value)}`,
    'pass a string, a finite number, a boolean, null or a valid Date',
  )
}
