const integer = /^[+-]?(?:0|[1-9]\d*)N?$/
const decimal = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?M?$/
const ratio = /^([+-]?\d+)\/(\d+)$/

/**
 * The maximum length of a number in a history file. Longer integers are increasingly slow to convert, and no tool
 * writes them.
 */
export const digitsMax = 1000

/** Parses an EDN word as a number; undefined if it is not one. */
export function numberOf(word: string): number | bigint | undefined {
  if (word.length > digitsMax) return undefined
  if (integer.test(word)) return integerOf(word.endsWith('N') ? word.slice(0, -1) : word)
  // A leading zero is ambiguous: some readers take it as octal and others as decimal.
  if (/^[+-]?0\d/.test(word)) return undefined
  if (decimal.test(word)) return Number(word.endsWith('M') ? word.slice(0, -1) : word)
  const parts = ratio.exec(word)
  return parts === null || Number(parts[2]) === 0 ? undefined : Number(parts[1]) / Number(parts[2])
}

/** Returns a number for a safe integer, and otherwise a bigint. */
export function integerOf(digits: string): number | bigint {
  const value = Number(digits)
  if (Number.isSafeInteger(value)) return value === 0 ? 0 : value
  return BigInt(digits.startsWith('+') ? digits.slice(1) : digits)
}
