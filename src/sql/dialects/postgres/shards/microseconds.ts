import type { CustomTypesConfig } from 'pg'

const TIMESTAMPS: ReadonlySet<number> = new Set([1114, 1184])
const ISO = /^(\d+)-(\d\d)-(\d\d)(?: ([\d:]{8})(?:\.(\d{1,6}))?(?:([+-])([\d:]+))?)?( BC)?$/
/** The server's text for each parsed timestamp, until its first comparison replaces it with the microseconds. */
const exact = new WeakMap<Date, string | bigint | undefined>()

/**
 * The microseconds since 1970 by which the server sorts and groups a date or timestamp, if its text is known. A `Date`
 * is rounded and lacks the hour that daylight saving time skips, and strings with different offsets do not sort.
 */
export function microsecondsOf(value: unknown): bigint | undefined {
  if (!(value instanceof Date)) return typeof value === 'string' ? parseTime(value) : undefined
  const known = exact.get(value)
  if (typeof known !== 'string') return known
  const microseconds = parseTime(known)
  exact.set(value, microseconds)
  return microseconds
}

function parseTime(text: string): bigint | undefined {
  const [, year, month, day, time = '0', fraction = '', sign, offset = '0', era] = ISO.exec(text) ?? []
  const dayMs = new Date(0).setUTCFullYear(
    era ? 1 - Number(year) : Number(year),
    Number(month) - 1,
    Number(day),
  )
  const seconds = dayMs / 1_000 + secondsOf(time) + (sign === '-' ? 1 : -1) * secondsOf(offset)
  return Number.isInteger(seconds)
    ? BigInt(seconds) * 1_000_000n + BigInt(fraction.padEnd(6, '0'))
    : undefined
}

const secondsOf = (time: string): number =>
  time.split(':').reduce((sum, part, i) => sum + Number(part) * 60 ** (2 - i), 0)

/** Wraps type parsers so that `microsecondsOf` works. They return the same values. */
export const keepingMicroseconds = (types: CustomTypesConfig): CustomTypesConfig => ({
  getTypeParser(type: number, format?: 'text' | 'binary') {
    const parse = types.getTypeParser(type, format)
    if (!TIMESTAMPS.has(type) || format === 'binary') return parse
    return (text: string): unknown => {
      const value: unknown = parse(text)
      if (value instanceof Date) exact.set(value, text)
      return value
    }
  },
})
