import type { types } from 'cassandra-driver'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { ScanAbortedError } from '../../ports/key-value/scan-aborted-error.ts'
import { isEntityPrefix } from './entities.ts'
import type { Settings } from './options.ts'
import type { Statement } from './session.ts'

interface Table {
  readonly resultOf: (statement: Statement) => Promise<types.ResultSet>
  readonly settings: Settings
}

interface AbortedToken {
  readonly token: bigint
  readonly probe: Statement
  /** The error of the scan, which is thrown if the entity cannot be found. */
  readonly cause: Error
}

/**
 * Returns the partition key of the entity at a token whose scan Cassandra aborts, or undefined if the entity has no
 * keys in `range`.
 *
 * Cassandra reveals a partition key only with a live row, and the tombstones may hide all of those. But a query of the
 * token is aborted only if its range of keys includes the entity, so each byte of the entity is found by bisection.
 */
export async function findAbortedEntity(
  { resultOf, settings }: Table,
  range: KeyRange,
  { token, probe, cause }: AbortedToken,
): Promise<Buffer | undefined> {
  async function firstIn({ from, to }: KeyRange): Promise<Buffer | 'aborted' | undefined> {
    const [before, end] = to === undefined ? ['', []] : ['and key < ?', [Buffer.from(to)]]
    const text = `select bucket from ${settings.table} where token(bucket) = ? and key >= ? ${before} limit 1 allow filtering`
    const values = [String(token), Buffer.from(from), ...end]
    try {
      return (await resultOf({ text, values, bucket: probe.bucket, level: probe.level, probe })).rows[0]
        ?.bucket
    } catch (error) {
      if (error instanceof ScanAbortedError) return 'aborted'
      throw error
    }
  }

  const first = await firstIn(range)
  if (first !== 'aborted') return first
  let prefix = Buffer.alloc(0)
  while (!isEntityPrefix(prefix, settings.partitionAt!)) {
    if (prefix.length === limits.keyBytesMax) throw cause
    let byte = 0
    for (let step = 128; step >= 1; step /= 2) {
      const lower = { from: Buffer.of(...prefix, byte), to: Buffer.of(...prefix, byte + step) }
      if ((await firstIn(lower)) === undefined) byte += step
    }
    prefix = Buffer.of(...prefix, byte)
  }
  return prefix
}
