import type { Names } from '../../foundation/check-names.ts'
import type { SchemaOption } from '../keyspace/standard-schema.ts'

export interface TopicOptions<Data, SchemaInput = never> {
  /** Validates the data of events. Any Standard Schema library works, such as Zod or Valibot. */
  readonly schema?: SchemaOption<Data, SchemaInput>
  /**
   * Returns the ordering key of an event. Events with the same key are handled in publication order. By default every
   * event has a unique key. With a schema, the function receives the data as consumers do, including defaults.
   */
  readonly key?: (data: Data) => string
  /**
   * Retention period in milliseconds. Older events are removed once every group and projection has handled them. By default
   * events are kept until `trim`. The processes that publish or subscribe with this option apply it at intervals of a
   * tenth of the period (at least a second, at most an hour).
   */
  readonly keepMs?: number | undefined
  /**
   * Decodes the bytes of an event instead of `JSON.parse`, for records that another program writes in a format such as
   * Avro. It may be asynchronous, and `schema` validates its result. If it throws, the attempt fails.
   */
  readonly decode?: ((bytes: Uint8Array) => unknown) | undefined
}

export const topicNames: Names<TopicOptions<unknown>> = {
  schema: true,
  key: 'function',
  keepMs: true,
  decode: true,
}
