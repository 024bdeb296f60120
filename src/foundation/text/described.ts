import { redactArgument } from './redact.ts'

const STRING_CHARACTERS_MAX = 60

/**
 * Formats a caller's value for an error message. The result is short, strings are quoted to distinguish them from
 * numbers, and passwords are redacted.
 *
 * ```ts
 * described('5') // '"5"'
 * described(new Map()) // 'a Map'
 * ```
 */
export function described(value: unknown): string {
  switch (typeof value) {
    case 'string':
      // Redact before truncating, because truncation could remove the `@` that marks a password.
      return describedString(redactArgument(value))
    case 'bigint':
      return `${value}n`
    case 'function':
      return 'a function'
    case 'object':
      return value === null ? 'null' : describedObject(value)
    default:
      return String(value)
  }
}

/** Like `described`, for what may be a payload or a secret: a string or a number is shown only by its type. */
export const describedType = (value: unknown): string =>
  ['string', 'number', 'bigint'].includes(typeof value) ? `a ${typeof value}` : described(value)

const describedString = (text: string): string =>
  text.length > STRING_CHARACTERS_MAX
    ? `${JSON.stringify(text.slice(0, STRING_CHARACTERS_MAX))}…`
    : JSON.stringify(text)

function describedObject(value: object): string {
  if (Array.isArray(value)) return `an array of length ${value.length}`
  const name = Object.getPrototypeOf(value)?.constructor?.name
  if (typeof name !== 'string' || name === '' || name === 'Object') return 'an object'
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`
}
