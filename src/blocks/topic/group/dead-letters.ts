import type { CallOptions, KeyValueStore, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../../core/dead-letter.ts'
import { GroupRows, slotOf } from './group-rows.ts'
import { decodeDeadLetter, encodeDeadLetter } from './stored-dead-letter.ts'

/** An event that has failed permanently in one consumer group. It is kept until it is replayed or discarded. */
export interface DeadEvent<Data> extends BaseDeadLetter<Data> {
  readonly key: string
  /** When the event was published, in milliseconds since 1970. */
  readonly publishedAtMs: number
  /**
   * Redelivers the event to this group. If `data` is set, it replaces the event's data. Returns false if the event is
   * no longer a dead letter.
   */
  replay(options?: CallOptions & { readonly data?: Data }): Promise<boolean>
}

export interface EventCodec<Data> {
  /** Decodes the data, and validates it against the topic's schema. */
  readonly read: (bytes: Uint8Array) => Data | Promise<Data>
  readonly write: (data: Data) => Promise<Uint8Array>
}

export async function* deadLetters<Data>(
  store: KeyValueStore,
  topic: string,
  group: string,
  codec: EventCodec<Data>,
): AsyncIterable<DeadEvent<Data>> {
  const rows = new GroupRows(topic, group)
  for await (const row of store.range(rows.deadLetters)) yield await toDeadEvent(store, rows, row, codec)
}

async function toDeadEvent<Data>(
  store: KeyValueStore,
  rows: GroupRows,
  row: StoredRow,
  { read, write }: EventCodec<Data>,
): Promise<DeadEvent<Data>> {
  const deadLetter = decodeDeadLetter(row)
  const { event, attempts, firstError, error, errorDetails, failedAt, corruption } = deadLetter
  const { id, key, timeMs } = event
  const { key: rowKey, value, version } = row
  const comparisons = [{ key: rowKey, version }]
  const remove = { kind: 'delete', key: rowKey } as const
  return {
    ...{ id, key, attempts, firstError, error },
    ...(errorDetails !== undefined && { errorDetails: structuredClone(errorDetails) }),
    // If the data cannot be decoded, the dead letter's `error` says why.
    data: await readDeadLetterData(event.data, read),
    publishedAtMs: timeMs,
    failedAtMs: failedAt,
    async replay({ data: replacement, ...options } = {}) {
      if (corruption !== undefined) throw corruption
      const replayValue =
        replacement === undefined
          ? value
          : encodeDeadLetter({ ...deadLetter, event: { ...event, data: await write(replacement) } })
      const replayRow = { kind: 'put', key: rows.replay(slotOf(key), event), value: replayValue } as const
      return (await store.commit({ comparisons, operations: [remove, replayRow] }, options)).committed
    },
    async discard(options) {
      return (await store.commit({ comparisons, operations: [remove] }, options)).committed
    },
  }
}
