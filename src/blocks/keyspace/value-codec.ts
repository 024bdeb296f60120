import { documentText, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { nestedTooDeeply } from '../../foundation/json-depth.ts'
import { toJson } from '../../foundation/to-json.ts'
import { encodeBySchema } from './encode-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'

/** How a keyspace's values become bytes and come back. */
export interface ValueCodec<Value> {
  encode(value: Value): Uint8Array | Promise<Uint8Array>
  decode(bytes: Uint8Array): Value
  /** Applied by the keyspace to what `decode` gives, so that it may be asynchronous. */
  readonly schema?: StandardSchema<Value>
}

/** Bytes as they are. */
export const bytesCodec: ValueCodec<Uint8Array> = { encode: (value) => value, decode: (bytes) => bytes }

/**
 * JSON, checked when a schema is given: any library of the Standard Schema family (zod, valibot, arktype …).
 *
 * ```ts
 * const accounts = dure.keyspace('accounts', { codec: jsonCodec(z.object({ balance: z.number() })) })
 * ```
 *
 * Throws `invalid` for a value that the schema refuses, and for one that JSON would change in silence (`NaN`, a `Map`, a
 * function …), saying where in the value it is. A `Date` is stored as its text, fields that are undefined are left out.
 */
export function jsonCodec<Value = unknown>(schema?: StandardSchema<Value>): ValueCodec<Value> {
  if (schema !== undefined) checkSchema(schema)
  return {
    async encode(value) {
      try {
        return schema === undefined ? encodeJson(value) : encodeBySchema(schema, value)
      } catch (error) {
        // A recursive schema, or the copy for an asynchronous one, sees the value before its depth is checked.
        throw error instanceof RangeError && error.message.includes('call stack')
          ? nestedTooDeeply(error)
          : error
      }
    },
    decode: (bytes) => JSON.parse(documentText(bytes)) as Value,
    ...(schema !== undefined && { schema }),
  }
}

/** Copies bytes in both directions: a codec may return the caller's buffer, reuse one of its own, or hand stored bytes to the caller. */
export function withOwnBytes<Value>(codec: ValueCodec<Value>): ValueCodec<Value> {
  const own = <Bytes>(bytes: Bytes): Bytes =>
    bytes instanceof Uint8Array ? (Uint8Array.prototype.slice.call(bytes) as Bytes) : bytes
  return {
    encode: (value) => own(codec.encode(value)),
    decode: (bytes) => codec.decode(own(bytes)),
    ...(codec.schema !== undefined && { schema: codec.schema }),
  }
}

/** As `jsonCodec` without a schema, at once. */
export const encodeJson = (value: unknown): Uint8Array => utf8(toJson(value))

function checkSchema(schema: StandardSchema<unknown>): void {
  if (typeof schema?.['~standard']?.validate === 'function') return
  throw new DureError(
    'invalid',
    `the schema is ${described(schema)}: give one of a library with Standard Schema, such as zod, valibot or arktype`,
  )
}
