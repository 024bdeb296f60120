import { equalBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import { checkEventKey, checkEventSize } from '../../ports/event-log/limits.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { errorText } from '../core/error-text.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { encodeJson, jsonCodec, type ValueCodec } from '../keyspace/value-codec.ts'

type Decode = (bytes: Uint8Array) => unknown

/** Receives the size of an event's data. Without a schema, that happens before the encoding call returns. */
export type OnSize = (sizeBytes: number) => void

/** The data of a Kafka tombstone. */
const NULL = utf8('null')

/** Encodes and decodes the data of a topic's events, and computes their ordering keys. */
export class TopicCodec<Data> {
  readonly #codec: ValueCodec<Data>
  readonly #keyOf: ((data: Data) => string) | undefined
  readonly #decode: Decode | undefined

  constructor(
    schema: StandardSchema<Data> | undefined,
    keyOf: ((data: Data) => string) | undefined,
    decode?: Decode,
  ) {
    if (decode !== undefined && typeof decode !== 'function')
      refuseArgument(`decode is ${described(decode)}`, 'pass a function that takes the bytes of an event')
    this.#decode = decode
    this.#codec = jsonCodec(schema)
    this.#keyOf = keyOf
  }

  get schema(): ValueCodec<Data>['schema'] {
    return this.#codec.schema
  }

  // `read` and `write` are bound, because callers pass them on as functions.
  readonly read = (bytes: Uint8Array): Data | Promise<Data> =>
    this.#decode === undefined || equalBytes(bytes, NULL)
      ? this.#validated(this.#codec.decode(bytes))
      : this.#decoded(this.#decode, bytes)

  /** Whether the data is not JSON, and the topic has no `decode` that could read it. */
  readonly isMalformed = (bytes: Uint8Array): boolean => {
    if (this.#decode !== undefined) return false
    try {
      this.#codec.decode(bytes)
      return false
    } catch {
      return true
    }
  }

  async #decoded(decode: Decode, bytes: Uint8Array): Promise<Data> {
    let data: unknown
    try {
      // The decoder gets a copy, because a retry needs the bytes unchanged.
      data = await decode(new Uint8Array(bytes))
    } catch (cause) {
      throw new DureError('corrupt', `the topic's decode failed: ${errorText(cause)}`, { cause })
    }
    return this.#validated(data as Data)
  }

  #validated(stored: Data): Data | Promise<Data> {
    const { schema } = this.#codec
    return schema === undefined ? stored : readBySchema(schema, stored)
  }

  readonly write = async (data: Data, onSize?: OnSize): Promise<Uint8Array> => {
    const isPlain = onSize !== undefined && this.schema === undefined
    const bytes = isPlain ? encodeJson(data) : await this.#codec.encode(data)
    checkEventSize(bytes.length)
    onSize?.(bytes.length)
    return bytes
  }

  /** Encodes the data of a new event. If the topic has no key function, the event's `id` is its key. */
  async writeWithKey(data: Data, id: string, onSize?: OnSize): Promise<Pick<NewEvent, 'key' | 'data'>> {
    const keyOf = this.#keyOf
    if (keyOf === undefined || this.schema === undefined) {
      const key = keyOf === undefined ? id : keyOf(data)
      checkEventKey(key)
      return { key, data: await this.write(data, onSize) }
    }
    const providedKey = outcomeOf(() => keyOf(data))
    const bytes = await this.write(data, onSize)
    return { key: await this.#storedKey(bytes, providedKey), data: bytes }
  }

  /**
   * Computes an event's ordering key by applying the `key` option to the schema-validated data, which is what consumers
   * receive. If that fails, for example because the schema strips the field, the key is computed from the publisher's
   * original data (`providedKey`).
   */
  async #storedKey(bytes: Uint8Array, providedKey: () => string): Promise<string> {
    let key: string | undefined
    try {
      key = this.#keyOf!(await this.read(bytes))
    } catch {
      // The key function threw on the decoded data. Fall back to `providedKey` below, which throws if the function
      // fails on the caller's data too.
    }
    if (typeof key !== 'string') key = providedKey()
    checkEventKey(key)
    return key
  }
}

/** Calls `compute` immediately, and returns a function that later returns the result or rethrows the error. */
function outcomeOf<Value>(compute: () => Value): () => Value {
  try {
    const value = compute()
    return () => value
  } catch (error) {
    return () => {
      throw error
    }
  }
}
