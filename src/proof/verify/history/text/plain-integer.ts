import type { TextSource } from './text-source.ts'

const minus = 45
const zero = 48
const nine = 57
/**
 * The maximum number of digits for the fast integer parser. A double represents every integer of this length exactly.
 */
const digitsMax = 15

/**
 * A fast path that parses a short integer without creating a string. If the input is not a short integer, or might
 * continue beyond the buffered text, it consumes nothing and returns undefined. `endsNumber` has a 1 for each ASCII
 * character that is allowed after a number.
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
