import type { types } from 'cassandra-driver'
import { checksum } from '../../foundation/checksum.ts'
import type { Stored } from '../../ports/key-value/key-value-store.ts'
import { absent, versionFromNumber } from '../../ports/key-value/version.ts'
import type { Call } from '../core/call.ts'
import { entityOf } from './entities.ts'
import type { ConsistencyLevel } from './options.ts'
import type { Bucket, Session } from './session.ts'

export const WHERE_KEY = 'where bucket = ? and key = ?'

/**
 * Returns the primary key of the row that stores `key`: its bucket and the key. These are the parameters of
 * `WHERE_KEY`.
 */
export const primaryKeyOf = ({ settings }: Session, key: Uint8Array): [Bucket, Buffer] => [
  settings.partitionAt === undefined ? checksum(key) % settings.buckets : entityOf(key, settings.partitionAt),
  Buffer.from(key),
]

export async function readRow(
  session: Session,
  call: Call,
  key: Uint8Array,
  level: ConsistencyLevel,
): Promise<types.Row | undefined> {
  const { table, levels } = session.settings
  // Only lightweight transactions record their writers.
  const text = `select value, version${levels === undefined ? ', writers' : ''} from ${table} ${WHERE_KEY}`
  const values = primaryKeyOf(session, key)
  return (await session.execute(call, { text, values, bucket: values[0], level }))[0]
}

/**
 * The version of a value that has outlived its own: before 0.8.0, a table's `default_time_to_live` removed only the
 * version. It is higher than any that the key had.
 */
const LOST_VERSION = 2 ** 40

/**
 * Returns the row's version, or 0 if there is no row. A deleted key may still have a row, with a version but no value.
 */
export const versionOf = (row: types.Row | undefined): number =>
  row === undefined ? 0 : (row.version?.toNumber() ?? LOST_VERSION)

export function storedOf(row: types.Row | undefined): Stored {
  if (row === undefined || row.value === null) return { exists: false, value: undefined, version: absent }
  return { exists: true, value: new Uint8Array(row.value), version: versionFromNumber(versionOf(row)) }
}
