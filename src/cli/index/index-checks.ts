import { Option } from 'commander'
import { refuseUniqueIndexes } from '../../blocks/keyspace/inspect.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'

// A command cannot evaluate an index, because only the program that declares it has its function.

export const allowDuplicatesOption = (): Option =>
  new Option('--allow-duplicates', 'write to a keyspace with a unique index, which this command cannot check')

/** Refuses to write to a keyspace with a unique index, unless the flag allows it. Returns the names of its indexes. */
export const checkIndexes = (
  store: KeyValueStore,
  keyspace: string,
  options: CallOptions & { readonly allowDuplicates: boolean | undefined },
): Promise<readonly string[]> =>
  refuseUniqueIndexes(store, keyspace, { ...options, override: '--allow-duplicates' })

export const untypedWarning = (keyspace: string, indexes: readonly string[]): string =>
  `${keyspace} has the ${indexes.length === 1 ? 'index' : 'indexes'} ${indexes.join(', ')}, and without --types every cell is stored as a string, which lookups and ranges of numbers do not find: name the number columns, as in --types COLUMN=number`
