import { copyValue } from '../../../foundation/json/copy-value.ts'
import { isRecord } from '../../keyspace/encode-by-schema.ts'
import { type KeyOptions, keyOf } from './key-limits.ts'

/** The arguments of a call that adds a job or starts a saga. */
interface Write {
  readonly data: unknown
  /** The explicit key, which replaces the `key` function. */
  readonly key: string | undefined
  /** Reads the encoded data through the schema. Undefined if there is no schema. */
  readonly read: ((bytes: Uint8Array) => unknown) | undefined
}

/**
 * Awaits a job's encoded data, and computes its key. The caller may mutate the data as soon as this returns. If both the
 * key function and the encoding fail, the encoding error is thrown, because a schema error describes bad data better.
 *
 * With a schema, the key function receives what the handler will: defaults are filled in, and transforms applied.
 */
export async function withKey(
  encoding: Uint8Array | Promise<Uint8Array>,
  keys: KeyOptions<never>,
  { data, key, read }: Write,
): Promise<{ readonly data: Uint8Array; readonly group: string | undefined }> {
  const groupOf = (value: unknown): string | undefined => keyOf(keys, value as never, key)
  let input: unknown
  try {
    if (read === undefined || keys.key === undefined || key !== undefined)
      return { group: groupOf(data), data: await encoding }
    input = copyValue(data)
  } catch (error) {
    await encoding
    throw error
  }
  const bytes = await encoding
  try {
    return { data: bytes, group: groupOf(withStripped(input, await read(bytes))) }
  } catch {
    // A function without types may be written for the input. If it is not, it throws here too.
    return { data: bytes, group: groupOf(input) }
  }
}

/** Returns a schema's output plus the fields that it stripped from its input, such as a tenant that only the key needs. */
function withStripped(input: unknown, output: unknown): unknown {
  if (!isRecord(input) || !isRecord(output)) return output
  const fields = Object.entries(output).map(([name, field]) => [name, withStripped(input[name], field)])
  return { ...input, ...Object.fromEntries(fields) }
}
