import { text } from '../../../../foundation/bytes.ts'
import { checkOptions } from '../../../../foundation/check-names.ts'
import { withKeyBytes } from '../../../../ports/event-log/event-key.ts'
import { forwardableHeaders } from '../../../../ports/event-log/headers.ts'
import type {
  CallOptions,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../../../ports/key-value/key-value-store.ts'
import { callNames } from '../../../../ports/key-value/names.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../../../core/dead-letter.ts'
import { unlessTransformed } from '../../../core/replacement.ts'
import type { StandardSchema } from '../../../keyspace/standard-schema.ts'
import { rewritableCodec } from '../../../keyspace/value-codec.ts'
import { withVersionOf } from '../../event-store-topic.ts'
import { GroupRows, slotOf } from './group-rows.ts'
import { decodeDeadLetter, encodeDeadLetter, type StoredDeadLetter } from './stored-dead-letter.ts'

/**
 * An event that has failed permanently in one consumer group, or in the outbox. It is kept until it is replayed or
 * discarded.
 */
export interface DeadEvent<Data, SchemaInput = never> extends BaseDeadLetter<Data> {
  readonly key: string
  /** The bytes of the key, as in a delivered event. It is not enumerable. */
  readonly keyBytes?: Uint8Array
  /** When the event was published, in milliseconds since 1970. */
  readonly publishedAtMs: number
  readonly headers?: Readonly<Record<string, string>>
  /**
   * Set if the event is too large for a dead letter (about 1 MiB), which is possible only if a program other than Dure
   * published it. `data` is then a string with its first 1,024 bytes, and `replay` reads the whole event from the topic
   * again.
   */
  readonly isTruncated?: true
  /**
   * Redelivers the event to this group, or returns it to the outbox. If `data` is set, it replaces the event's data. Returns false if the event is
   * no longer a dead letter.
   */
  replay(options?: CallOptions & { readonly data?: Data | SchemaInput }): Promise<boolean>
}

export interface EventCodec<Data> {
  /** Decodes the data, and validates it against the topic's schema. */
  readonly read: (bytes: Uint8Array) => Data | Promise<Data>
  readonly write: (data: Data) => Promise<Uint8Array>
  readonly schema?: StandardSchema<Data> | undefined
}

const IN_REPLAY = {
  call: 'replay',
  advice:
    'correct the dead letter through dure.topic(name) without a schema, which shows the data as it is stored',
}

export async function* deadLetters<Data>(
  store: KeyValueStore,
  topic: string,
  group: string,
  codec: EventCodec<Data>,
): AsyncIterable<DeadEvent<Data>> {
  const rows = new GroupRows(topic, group)
  for await (const row of store.range(rows.deadLetters))
    yield await toDeadEvent(store, row, codec, requeueIn(rows))
}

export const requeueIn =
  (rows: GroupRows) =>
  (letter: StoredDeadLetter): Operation => ({
    kind: 'put',
    key: rows.replay(slotOf(letter.event.key), letter.event),
    value: encodeDeadLetter(letter),
  })

/**
 * Converts a stored dead letter to the public `DeadEvent`. `requeue` returns the operation that replays the event; it
 * is committed together with the removal of the dead letter's row.
 */
export async function toDeadEvent<Data>(
  store: KeyValueStore,
  row: StoredRow,
  { read, write, schema }: EventCodec<Data>,
  requeue: (letter: StoredDeadLetter) => Operation,
): Promise<DeadEvent<Data>> {
  const deadLetter = decodeDeadLetter(row)
  const { event, attempts, firstError, error, errorDetails, failedAt, corruption, isTruncated } = deadLetter
  const { id, key, timeMs } = event
  const { key: rowKey, version } = row
  const comparisons = [{ key: rowKey, version }]
  const remove = { kind: 'delete', key: rowKey } as const
  // Data that cannot be read is shown as it is stored, so a correction of it has not been transformed.
  let isOutput = false
  const readOutput = async (bytes: Uint8Array): Promise<Data> => {
    const output = await read(bytes)
    isOutput = true
    return output
  }
  const encode = (data: Data): Promise<Uint8Array> =>
    isOutput && schema !== undefined
      ? unlessTransformed(write(data), rewritableCodec(schema).encode(data), IN_REPLAY)
      : write(data)
  const dead: DeadEvent<Data> = {
    id,
    key,
    attempts,
    runs: deadLetter.runs,
    firstError,
    error,
    ...(errorDetails !== undefined && { errorDetails: structuredClone(errorDetails) }),
    // If the data cannot be decoded, the dead letter's `error` says why.
    data: isTruncated ? (text(event.data) as Data) : await readDeadLetterData(event.data, readOutput),
    ...(isTruncated && { isTruncated }),
    ...forwardableHeaders(event),
    publishedAtMs: timeMs,
    failedAtMs: failedAt,
    async replay(given = {}) {
      checkOptions('deadEvent.replay', given, { data: true, ...callNames })
      const { data: replacement, ...options } = given
      if (corruption !== undefined) throw corruption
      const replayed =
        replacement === undefined
          ? deadLetter
          : {
              ...deadLetter,
              isTruncated: undefined,
              event: { ...event, data: await withVersionOf(event.data, await encode(replacement)) },
            }
      return (await store.commit({ comparisons, operations: [remove, requeue(replayed)] }, options)).committed
    },
    async discard(options) {
      checkOptions('deadEvent.discard', options, callNames)
      return (await store.commit({ comparisons, operations: [remove] }, options)).committed
    },
  }
  return withKeyBytes(dead)
}
