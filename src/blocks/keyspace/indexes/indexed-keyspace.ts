import { DureError } from '../../../foundation/errors.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { type IndexLayout, slotOf } from './index-layout.ts'
import { type Binary, encodeIndexValue, textOfBinary } from './index-value.ts'

/** What the index code needs of a keyspace. */
export interface IndexedKeyspace {
  readonly context: BlockContext
  readonly name: string
  /** Names the keyspace in messages: `keyspace users`. */
  readonly where: string
  readonly layout: IndexLayout
  readonly declared: ReadonlyMap<string, DeclaredIndex>
  /** The undeclared unique indexes that writes may bypass. */
  readonly allowDuplicates: readonly string[]
  /** Decodes a stored value, or throws `corrupt`. */
  read(key: string, bytes: Uint8Array): unknown
  readWithoutSchema(bytes: Uint8Array): unknown
}

export const quotedKey = (key: Binary): string => JSON.stringify(textOfBinary(key))

/** Returns the encoded index value of a row, or undefined if the index leaves it out. Throws `invalid` if it cannot be indexed. */
export function indexValueOf(
  { where, layout }: IndexedKeyspace,
  index: DeclaredIndex,
  key: Binary,
  value: unknown,
): Binary | undefined {
  const name = textOfBinary(key)
  const subject = `the value of the index ${index.name} for the key ${JSON.stringify(name)} of ${where}`
  let result: unknown
  try {
    result = index.by(value, name)
  } catch (cause) {
    throw new DureError('invalid', `cannot compute ${subject}: \`by\` threw: ${errorText(cause)}`, { cause })
  }
  if (result === undefined) return undefined
  if (result === null)
    refuseArgument(`${subject} is null`, 'return undefined to leave the row out of the index')
  const encoded = encodeIndexValue(result, subject)
  const excessBytes = layout.entry(slotOf(index.name, encoded), key).length - limits.keyBytesMax
  if (excessBytes <= 0) return encoded
  return refuseArgument(
    `${subject} is ${excessBytes} bytes too long`,
    `an entry holds the value, the key and both names in ${limits.keyBytesMax} bytes; index a prefix or a hash of the value`,
  )
}
