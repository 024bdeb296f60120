import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'

/**
 * The select list for rows of the table `entry`. Every column is text and has a one-word name, because the statement may
 * run on the application's client, whose type parsers and column name mappings are unknown.
 */
export const ENTRY_COLUMNS = `encode(key, 'hex') as hexkey, encode(value, 'hex') as hexvalue, version::text as version`

/** Decodes a row of `ENTRY_COLUMNS`. Each call returns arrays of its own. */
export const storedRow = ({ hexkey, hexvalue, version }: Readonly<Record<string, unknown>>): StoredRow => ({
  key: new Uint8Array(Buffer.from(hexkey as string, 'hex')),
  value: new Uint8Array(Buffer.from(hexvalue as string, 'hex')),
  version: versionFromNumber(Number(version)),
})
