import type { CustomTypesConfig } from 'pg'

const TIMESTAMPS: ReadonlySet<number> = new Set([1114, 1184])
const remainders = new WeakMap<Date, number>()

/** The microseconds that a timestamp lost when it became a `Date`. The server sorts and groups by them. */
export const microsecondsOf = (value: unknown): number =>
  (value instanceof Date && remainders.get(value)) || 0

/** Wraps type parsers so that `microsecondsOf` works. They return the same values. */
export const keepingMicroseconds = (types: CustomTypesConfig): CustomTypesConfig => ({
  getTypeParser(type: number, format?: 'text' | 'binary') {
    const parse = types.getTypeParser(type, format)
    if (!TIMESTAMPS.has(type) || format === 'binary') return parse
    return (text: string): unknown => {
      const value: unknown = parse(text)
      const digits = /\.\d{3}(\d+)/.exec(text)?.[1]
      if (digits !== undefined && value instanceof Date) remainders.set(value, Number(digits.padEnd(3, '0')))
      return value
    }
  },
})
