import type { ErrorDetails } from '../../../foundation/error-details.ts'
import type { CallOptions, KeyValueStore, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { dataOf } from '../../queue/dead-letters.ts'
import { decodeLetter, encodeLetter } from './dead-letter.ts'
import { GroupRows, slotOf } from './group-rows.ts'

/** An event that a group gave up, with what is known of why. */
export interface DeadEvent<Data> {
  readonly id: string
  readonly key: string
  /** As it was published when the schema refuses it, and as text when it is not JSON. */
  readonly data: Data
  readonly publishedAtMs: number
  readonly attempts: number
  readonly firstError: string
  readonly error: string
  /** The last error with its stack and causes. Dead letters of earlier releases have none. */
  readonly errorDetails?: ErrorDetails
  readonly failedAtMs: number
  /** Gives the event to this group once more, with other `data` when they are given. False when it is no dead letter any more. */
  replay(options?: CallOptions & { readonly data?: Data }): Promise<boolean>
  /** Forgets it. False when it is no dead letter any more. */
  discard(options?: CallOptions): Promise<boolean>
}

export interface EventCodec<Data> {
  /** By the schema of the topic. */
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
  for await (const row of store.range(rows.letters)) yield await letterOf(store, rows, row, codec)
}

async function letterOf<Data>(
  store: KeyValueStore,
  rows: GroupRows,
  row: StoredRow,
  { read, write }: EventCodec<Data>,
): Promise<DeadEvent<Data>> {
  const letter = decodeLetter(row)
  const { event, attempts, firstError, error, errorDetails, failedAt, corruption } = letter
  const { id, key, timeMs } = event
  const { key: rowKey, value, version } = row
  const comparisons = [{ key: rowKey, version }]
  const remove = { kind: 'delete', key: rowKey } as const
  return {
    ...{ id, key, attempts, firstError, error },
    ...(errorDetails !== undefined && { errorDetails: structuredClone(errorDetails) }),
    // The letter's `error` says why its data cannot be read.
    data: await Promise.resolve()
      .then(() => read(event.data))
      // Data that the schema refuses is often the reason for the dead letter, so it is shown as it is stored.
      .catch(() => dataOf<Data>(event.data)),
    publishedAtMs: timeMs,
    failedAtMs: failedAt,
    async replay({ data: mended, ...options } = {}) {
      if (corruption !== undefined) throw corruption
      const given =
        mended === undefined
          ? value
          : encodeLetter({ ...letter, event: { ...event, data: await write(mended) } })
      const again = { kind: 'put', key: rows.again(slotOf(key), event), value: given } as const
      return (await store.commit({ comparisons, operations: [remove, again] }, options)).committed
    },
    async discard(options) {
      return (await store.commit({ comparisons, operations: [remove] }, options)).committed
    },
  }
}
