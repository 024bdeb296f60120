import { documentText, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { nestedTooDeeply } from '../../foundation/json/json-depth.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import { described } from '../../foundation/text/described.ts'
import { redactCause } from '../../foundation/text/redact-cause.ts'
import { encodeBySchema } from './encode-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'

/** Converts the values of a keyspace to and from bytes. */
export interface ValueCodec<Value> {
  encode(value: Value): Uint8Array | Promise<Uint8Array>
  decode(bytes: Uint8Array): Value
  /**
   * A schema that the keyspace applies to the result of `decode`. It is separate from `decode` so that it can be
   * asynchronous.
   */
  readonly schema?: StandardSchema<Value>
}

/** Stores bytes unchanged. */
export const bytesCodec: ValueCodec<Uint8Array> = { encode: (value) => value, decode: (bytes) => bytes }

/**
 * A JSON codec, optionally with validation by a Standard Schema (zod, valibot, arktype …).
 *
 * ```ts
 * const accounts = dure.keyspace('accounts', { codec: jsonCodec(z.object({ balance: z.number() })) })
 * ```
 *
 * Encoding throws `invalid`, with the path, for a value that fails validation or that JSON would silently change
 * (`NaN`, a `Map`, a function …). A `Date` is stored as a string, and undefined fields are omitted.
 */
export function jsonCodec<Value = unknown>(schema?: StandardSchema<Value>): ValueCodec<Value> {
  const codec = createJsonCodec(schema, true)
  if (schema !== undefined) jsonSchemas.set(codec, schema)
  return codec
}

const jsonSchemas = new WeakMap<object, StandardSchema<unknown>>()

/** The schema of a codec that `jsonCodec` has returned. */
export const jsonSchemaOf = <Value>(
  codec: ValueCodec<Value> | undefined,
): StandardSchema<Value> | undefined => codec && (jsonSchemas.get(codec) as StandardSchema<Value> | undefined)

/** Like `jsonCodec`, for values that are read and written back. It refuses a transform that cannot repeat. */
export const rewritableCodec = <Value>(schema?: StandardSchema<Value>): ValueCodec<Value> =>
  createJsonCodec(schema, false)

function createJsonCodec<Value>(
  schema: StandardSchema<Value> | undefined,
  mayStoreInput: boolean,
): ValueCodec<Value> {
  if (schema !== undefined) checkSchema(schema)
  return {
    async encode(value) {
      try {
        return schema === undefined ? encodeJson(value) : encodeBySchema(schema, value, mayStoreInput)
      } catch (error) {
        // Report a stack overflow as a value that is nested too deeply. It can occur before the depth check, while a
        // recursive schema validates the value or while the value is copied for an asynchronous schema.
        throw error instanceof RangeError && error.message.includes('call stack')
          ? nestedTooDeeply(error)
          : error
      }
    },
    decode(bytes) {
      try {
        return JSON.parse(documentText(bytes)) as Value
      } catch (error) {
        // The error quotes the value, and some readers pass it on to their caller.
        throw redactCause(error)
      }
    },
    ...(schema !== undefined && { schema }),
  }
}

/**
 * Wraps a codec so that bytes are copied on both encode and decode, because a codec may return the caller's buffer,
 * reuse its own, or hand stored bytes to the caller.
 */
export function withOwnBytes<Value>(codec: ValueCodec<Value>): ValueCodec<Value> {
  const own = <Bytes>(bytes: Bytes): Bytes =>
    bytes instanceof Uint8Array ? (Uint8Array.prototype.slice.call(bytes) as Bytes) : bytes
  return {
    encode: (value) => own(codec.encode(value)),
    decode: (bytes) => codec.decode(own(bytes)),
    ...(codec.schema !== undefined && { schema: codec.schema }),
  }
}

/** The synchronous equivalent of `jsonCodec().encode`. */
export const encodeJson = (value: unknown): Uint8Array => utf8(toJson(value))

function checkSchema(schema: StandardSchema<unknown>): void {
  if (typeof schema?.['~standard']?.validate === 'function') return
  throw new DureError(
    'invalid',
    `the schema is ${described(schema)}: pass a Standard Schema, for example from zod, valibot or arktype`,
  )
}
