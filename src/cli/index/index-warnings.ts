import { hasCode } from '../../blocks/core/classify-error.ts'
import { storedIndexes } from '../../blocks/keyspace/inspect.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'

/**
 * The options for reading index definitions. Eventual consistency needs no leader, so a missing leader cannot make the
 * index check delay a write that would succeed without one.
 */
const READING = { consistency: 'eventual', timeoutMs: 2_000 } as const

type Indexes = Awaited<ReturnType<typeof storedIndexes>>

const named = (indexes: Indexes): string =>
  `${indexes.length === 1 ? 'index' : 'indexes'} ${indexes.map(({ name }) => name).join(', ')}`

/**
 * Returns the warnings for a CLI command that writes to a keyspace with secondary indexes. The CLI cannot maintain an
 * index, because only the program that declares the index can compute its entries.
 */
export async function indexWarnings(
  store: KeyValueStore,
  keyspace: string,
  signal: AbortSignal,
): Promise<{ readonly unique?: string; readonly untyped?: string }> {
  let stored: Indexes
  try {
    stored = await storedIndexes(store, keyspace, { ...READING, signal })
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    // Two errors need no warning. `forbidden` is expected for a user whose role covers only some keys, and Ctrl-C is
    // reported by the command itself.
    if (hasCode(error, 'forbidden') || signal.aborted) return {}
    return { unique: `could not check whether ${keyspace} has unique indexes: ${error.message}` }
  }
  const indexes = stored.filter(({ state }) => state !== 'dropping')
  const unique = indexes.filter((index) => index.unique)
  return {
    ...(unique.length > 0 && {
      unique: `${keyspace} has the unique ${named(unique)}, which the command line cannot enforce: a duplicate is stored, and a lookup of its value then throws not-unique. To check, call index(name).ready() in your program`,
    }),
    ...(indexes.length > 0 && {
      untyped: `${keyspace} has the ${named(indexes)}, and without --types every cell is stored as a string, which lookups and ranges of numbers do not find: name the number columns, as in --types COLUMN=number`,
    }),
  }
}
