import { refuseMerge } from './refuse-merge.ts'

export function compareValues(one: unknown, other: unknown): number {
  if (typeof one === 'string' && typeof other === 'string')
    return Buffer.compare(Buffer.from(one), Buffer.from(other))
  return Number(one) - Number(other)
}

/** Compares numbers, including the decimal strings that drivers return to avoid rounding. */
export function compareDecimals(one: unknown, other: unknown): number {
  if (typeof one === 'number' && typeof other === 'number') {
    // NaN is larger than any number in PostgreSQL.
    return Number(Number.isNaN(one)) - Number(Number.isNaN(other)) || one - other || 0
  }
  const [left, right] = scaled(one, other)
  return left < right ? -1 : left > right ? 1 : 0
}

export function addDecimals(one: unknown, other: unknown): string {
  const [left, right, digits] = scaled(one, other)
  const sum = left + right
  const text = String(sum < 0n ? -sum : sum).padStart(digits + 1, '0')
  const whole = text.slice(0, text.length - digits)
  return `${sum < 0n ? '-' : ''}${whole}${digits === 0 ? '' : `.${text.slice(-digits)}`}`
}

/**
 * Converts two decimal values to integers by multiplying both by the same power of ten, whose exponent is also
 * returned.
 */
function scaled(...values: readonly [unknown, unknown]): readonly [bigint, bigint, digits: number] {
  const parts = values.map((value) => {
    const found = /^(-?\d+)(?:\.(\d+))?$/.exec(String(value))
    if (found === null)
      refuseMerge(`${String(value)} is not a number that can be compared exactly`, 'filter out such rows')
    return [found[1]!, found[2] ?? ''] as const
  })
  const digits = Math.max(...parts.map(([, fraction]) => fraction.length))
  const [left, right] = parts.map(([whole, fraction]) => BigInt(whole + fraction.padEnd(digits, '0')))
  return [left!, right!, digits]
}

/** Removes trailing zeros, so that 1.50 and 1.5 fall into the same group. */
export const normalizeDecimal = (value: unknown): string =>
  String(value).replace(/\.0+$|(\.\d*[1-9])0+$/, '$1')
