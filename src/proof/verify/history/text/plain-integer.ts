import type { TextSource } from './text-source.ts'

const minus = 45
const zero = 48
const nine = 57
/**
 * The maximum number of digits for the fast integer parser. A double represents every integer of this length exactly.
 */
const digitsMax = 15

/**
 * Parses a short integer, the common case, without creating a string. Consumes nothing and returns undefined for
 * anything else, or if the number may continue beyond the buffered text. `endsNumber` has a 1 for each ASCII character
 * that may follow.
 */
export function plainInteger(source: TextSource, endsNumber: Uint8Array): number | undefined {
  const { text } = source
  let { at } = source
  let value = 0
  let code = text.charCodeAt(at)
  const isNegative = code === minus
  if (isNegative) code = text.charCodeAt(++at)
  const first = at
  while (code >= zero && code <= nine) {
    value = value * 10 + (code - zero)
    code = text.charCodeAt(++at)
  }
  const length = at - first
  const isPlain = length === 1 || (length > 1 && length <= digitsMax && text.charCodeAt(first) !== zero)
  if (!isPlain || !(code < 128) || endsNumber[code] !== 1) return undefined
  source.at = at
  return isNegative ? -value : value
}
