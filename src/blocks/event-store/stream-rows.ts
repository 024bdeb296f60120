import { text, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/described.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { parseRow } from '../core/rows/parse-row.ts'

const STREAM_BYTES_MAX = 500
const DIGITS = 15

/** The name of an event store follows it. */
export const STREAMS = '+stream\0'

/** Where the rows of one stream are. */
export class StreamRows {
  readonly stream: string
  /** How many events it has. */
  readonly head: Uint8Array
  readonly #beginning: string

  constructor(store: string, stream: string) {
    if (typeof stream !== 'string' || stream === '' || stream.includes('\0') || !stream.isWellFormed()) {
      refuseArgument(`the stream is called ${described(stream)}`, 'give a text without zero characters')
    }
    // A character takes three bytes at most, so short names need no encoding.
    if (3 * stream.length > STREAM_BYTES_MAX && utf8(stream).length > STREAM_BYTES_MAX) {
      refuseArgument(
        `the name of the stream has ${utf8(stream).length} bytes`,
        `use ${STREAM_BYTES_MAX} at most`,
      )
    }
    this.stream = stream
    this.#beginning = `${STREAMS}${store}\0${stream}\0`
    this.head = utf8(`${this.#beginning}head`)
  }

  get snapshot(): Uint8Array {
    return utf8(`${this.#beginning}snapshot`)
  }

  /** Events are kept as they were appended, under the number of the last one. */
  batch(last: number): Uint8Array {
    return utf8(`${this.#beginning}events\0${String(last).padStart(DIGITS, '0')}`)
  }

  /** With the events after so many. */
  batchesAfter(count: number): KeyRange {
    return { from: this.batch(count + 1), to: prefixRange(utf8(`${this.#beginning}events\0`)).to }
  }

  /** That something was decided under an idempotency key. */
  once(idempotencyKey: string): Uint8Array {
    return utf8(`${this.#beginning}once\0${idempotencyKey}`)
  }
}

export interface Head {
  readonly length: number
  readonly snapshotAt: number
}

interface Batched {
  readonly at: number
  readonly data: unknown
}

export const readHead = (key: Uint8Array, value: Uint8Array): Head =>
  parseRow<Head>(key, value, ({ length, snapshotAt }) => length > 0 && snapshotAt >= 0)

export const readBatch = (key: Uint8Array, value: Uint8Array): readonly Batched[] =>
  parseRow<readonly Batched[]>(
    key,
    value,
    (batch) => batch.length > 0 && batch.every((each) => 'data' in each),
  )

export const lastOfBatch = (key: Uint8Array): number => Number(text(key.subarray(key.length - DIGITS)))
