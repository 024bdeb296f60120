import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { IndexValue } from './index-value.ts'

/** Declares a secondary index of a keyspace. */
export interface IndexDefinition<Value, By = IndexValue> {
  /**
   * `by(value, key)` returns the index value of a row, or `undefined` to leave the row out. It must be synchronous, and
   * depend only on its arguments. It receives the value as `get` would return it.
   */
  readonly by: (value: Value, key: string) => (By & IndexValue) | undefined
  /** Rejects a write with `not-unique` if another row has the same index value. */
  readonly unique?: boolean | undefined
  /** Raise it (default 1) when you change `by` or `unique`. The index is then rebuilt. */
  readonly version?: number | undefined
}

/** The indexes of a keyspace, by name. `Indexes` maps each name to the type of its values. */
export type IndexDefinitions<Value, Indexes = Record<string, IndexValue>> = {
  readonly [Name in keyof Indexes]: IndexDefinition<Value, Indexes[Name]>
}

/** An index definition that this process declares, after validation. */
export interface DeclaredIndex {
  readonly name: string
  readonly by: (value: unknown, key: string) => unknown
  readonly unique: boolean
  readonly version: number
}

/**
 * Maximum number of indexes per keyspace. It keeps the index operations for one row well below the limit of a commit.
 */
export const INDEXES_MAX = 16

const names: Names<IndexDefinition<unknown>> = { by: true, unique: true, version: true }
const EXAMPLE = '{ by: (user) => user.email }'

export function declaredIndexes(definitions: unknown): Map<string, DeclaredIndex> {
  if (typeof definitions !== 'object' || definitions === null || Array.isArray(definitions))
    refuseArgument(`indexes is ${described(definitions)}`, `pass an object such as { email: ${EXAMPLE} }`)
  const entries = Object.entries(definitions)
  if (entries.length > INDEXES_MAX)
    refuseArgument(`the keyspace declares ${entries.length} indexes`, `at most ${INDEXES_MAX} are allowed`)
  return new Map(entries.map(([name, definition]) => [name, declaredIndex(name, definition)]))
}

function declaredIndex(name: string, definition: IndexDefinition<unknown>): DeclaredIndex {
  if (!/^[a-zA-Z][\w-]{0,62}$/.test(name)) {
    const advice = "use 1 to 63 letters, digits, '_' and '-', and start with a letter"
    refuseArgument(`the name of an index is ${described(name)}`, advice)
  }
  if (typeof definition !== 'object' || definition === null)
    refuseArgument(`the index ${name} is ${described(definition)}`, `pass an object such as ${EXAMPLE}`)
  checkNames(`the options of the index ${name}`, definition, names)
  const { by, unique = false, version = 1 } = definition
  if (typeof by !== 'function')
    refuseArgument(`\`by\` of the index ${name} is ${described(by)}`, `pass a function, as in ${EXAMPLE}`)
  if (typeof unique !== 'boolean')
    refuseArgument(`\`unique\` of the index ${name} is ${described(unique)}`, 'use true or false')
  if (!Number.isSafeInteger(version) || version < 1)
    refuseArgument(`\`version\` of the index ${name} is ${described(version)}`, 'use a whole number above 0')
  return { name, by, unique, version }
}
