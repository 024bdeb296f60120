import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { remainingTtl } from '../../ports/key-value/row-expiry.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'

/**
 * The select list for rows of the table `entry`. Every column is text and has a one-word name, because the statement may
 * run on the application's client, whose type parsers and column name mappings are unknown.
 */
export const ENTRY_COLUMNS = entryColumns()

/** `ENTRY_COLUMNS`, with values that are truncated to `valueBytesMax` bytes. */
export function entryColumns(valueBytesMax: number = limits.valueBytesMax): string {
  const value = valueBytesMax < limits.valueBytesMax ? `substring(value for ${valueBytesMax})` : 'value'
  return `encode(key, 'hex') as hexkey, encode(${value}, 'hex') as hexvalue, version::text as version`
}

export const bytesOfHex = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'))

/** Decodes a row of `ENTRY_COLUMNS`. The key and the value are newly allocated on each call. */
export const storedRow = ({ hexkey, hexvalue, version }: Readonly<Record<string, unknown>>): StoredRow => ({
  key: bytesOfHex(hexkey as string),
  value: bytesOfHex(hexvalue as string),
  version: versionFromNumber(Number(version)),
})

/** The further columns for the range option `withExpiry`. */
export const EXPIRY_COLUMNS = `(1000 * extract(epoch from due - clock_timestamp()))::text as ttl, lease::text as lease`

export function rowWithExpiry(row: Readonly<Record<string, unknown>>): StoredRow {
  if (row.lease !== null) return { ...storedRow(row), isLeased: true }
  return row.ttl === null ? storedRow(row) : { ...storedRow(row), ...remainingTtl(Number(row.ttl)) }
}

export const hexOf = (key: Uint8Array): string => key.toHex()
