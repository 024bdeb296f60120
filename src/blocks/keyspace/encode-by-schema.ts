import { isDeepStrictEqual } from 'node:util'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { copyValue } from '../../foundation/json/copy-value.ts'
import { hasConvertedPart } from '../../foundation/json/has-converted-part.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import { readBySchema, reasonsOf } from './read-by-schema.ts'
import type { SchemaResult, StandardSchema } from './standard-schema.ts'

const asynchronousSchemas = new WeakSet<object>()

/**
 * Validates and encodes a value. The caller may mutate the value as soon as this returns, because an asynchronous
 * schema validates a copy. With `mayStoreInput`, a transform that cannot repeat is accepted. That is safe only for a value
 * that is not read and written back.
 */
export function encodeBySchema<Value>(
  schema: StandardSchema<Value>,
  value: unknown,
  mayStoreInput: boolean,
): Uint8Array | Promise<Uint8Array> {
  if (!asynchronousSchemas.has(schema)) {
    const result = schema['~standard'].validate(value)
    if (!(result instanceof Promise)) return encodeResult(schema, value, result, mayStoreInput)
    // The schema is asynchronous, so this validation could see later mutations of the value. Its result is discarded,
    // and the validation is repeated on a copy, which reports any error.
    result.catch(() => undefined)
    asynchronousSchemas.add(schema)
  }
  const copy = copyValue(value)
  return Promise.resolve(schema['~standard'].validate(copy)).then((result) =>
    encodeResult(schema, copy, result, mayStoreInput),
  )
}

function encodeResult<Value>(
  schema: StandardSchema<Value>,
  input: unknown,
  result: SchemaResult<Value>,
  mayStoreInput: boolean,
): Uint8Array | Promise<Uint8Array> {
  if (result.issues !== undefined) {
    throw new DureError(
      'invalid',
      `cannot store a value that fails schema validation: ${reasonsOf(result.issues)}`,
    )
  }
  const output = toJson(result.value)
  if (!isDeepStrictEqual(input, result.value))
    return mayStoreInput ? chooseStored(schema, copyValue(input), output) : repeatable(schema, output)
  if (!hasConvertedPart(result.value)) return utf8(output)
  try {
    const read = readBySchema(schema, JSON.parse(output))
    return read instanceof Promise ? read.then(() => utf8(output), refuseUnreadable) : utf8(output)
  } catch (error) {
    return refuseUnreadable(error)
  }
}

function refuseUnreadable(cause: unknown): never {
  const message =
    'cannot store a value that its schema could not read back: make the schema accept its own output as JSON'
  throw new DureError('invalid', message, { cause })
}

/** Encodes a schema's output, provided that the schema reads it back unchanged. */
async function repeatable<Value>(schema: StandardSchema<Value>, output: string): Promise<Uint8Array> {
  let cause: unknown
  try {
    const read = await readBySchema(schema, JSON.parse(output))
    if (isDeepStrictEqual(JSON.parse(toJson(read)), JSON.parse(output))) return utf8(output)
  } catch (error) {
    cause = error
  }
  throw new DureError(
    'invalid',
    'cannot store a value whose schema rejects or changes its own output, because it could not be read and written back: transform the value before the write, or convert it in both directions with a `codec`',
    { cause },
  )
}

/**
 * Chooses whether to store the schema's input, its output or a mix, so that reading the value through the schema
 * reproduces `output`. The output is preferred, because it preserves generated defaults such as ids. But with a
 * transform such as `x * 100`, a read would transform the stored output a second time, so the input is stored.
 */
async function chooseStored<Value>(
  schema: StandardSchema<Value>,
  input: unknown,
  output: string,
): Promise<Uint8Array> {
  const expected: unknown = JSON.parse(output)
  const candidates = [
    () => expected,
    () => withGenerated(input, expected, { keepsRemoved: false }),
    () => withGenerated(input, expected, { keepsRemoved: true }),
    () => input,
  ]
  let unreadable: unknown
  for (const candidate of candidates) {
    try {
      const json = toJson(candidate())
      const read = await readBySchema(schema, JSON.parse(json))
      if (isDeepStrictEqual(JSON.parse(toJson(read)), expected)) return utf8(json)
    } catch (error) {
      // This candidate cannot be read back, so try the next. Keep the error only for the first candidate (the schema's
      // output), which is the fallback if none matches.
      if (candidate === candidates[0]) unreadable = error
    }
  }
  // No form of the value reads back as the schema's output, for example because the schema depends on the time. Store
  // the output, provided that it is readable.
  return unreadable === undefined ? utf8(output) : refuseUnreadable(unreadable)
}

/**
 * Returns a schema's input plus the fields that the schema added, such as a generated id. Input fields that the schema
 * stripped or renamed are kept only with `keepsRemoved`.
 */
function withGenerated(
  input: unknown,
  output: unknown,
  options: { readonly keepsRemoved: boolean },
): unknown {
  if (Array.isArray(input) && Array.isArray(output))
    return input.map((item, at) => withGenerated(item, output[at], options))
  if (!isRecord(input) || !isRecord(output)) return input
  const merged = Object.entries(output).map(([name, field]) => [
    name,
    input[name] === undefined ? field : withGenerated(input[name], field, options),
  ])
  return { ...(options.keepsRemoved && input), ...Object.fromEntries(merged) }
}

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
