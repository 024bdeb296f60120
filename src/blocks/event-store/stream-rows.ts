import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { scopedKey } from '../core/key-scope.ts'
import { parseRow } from '../core/rows/parse-row.ts'

const STREAM_BYTES_MAX = 500
const DIGITS = 15

/** The key prefix of all streams. The name of the event store follows it. */
export const STREAMS = '+stream\0'

/** The keys of one stream's rows. */
export class StreamRows {
  readonly eventStore: string
  readonly stream: string
  /** The key of the row that holds the stream's length. */
  readonly head: Uint8Array
  readonly #prefix: string

  constructor(store: string, stream: string) {
    if (typeof stream !== 'string' || stream === '' || stream.includes('\0') || !stream.isWellFormed()) {
      refuseArgument(
        `the name of the stream is ${described(stream)}`,
        'use a non-empty, well-formed string without NUL characters',
      )
    }
    // A UTF-16 code unit takes at most three bytes in UTF-8, so short names need not be encoded.
    if (3 * stream.length > STREAM_BYTES_MAX && utf8(stream).length > STREAM_BYTES_MAX) {
      refuseArgument(
        `the name of the stream has ${utf8(stream).length} bytes`,
        `use ${STREAM_BYTES_MAX} at most`,
      )
    }
    this.eventStore = store
    this.stream = stream
    this.#prefix = `${STREAMS}${store}\0${stream}\0`
    this.head = utf8(`${this.#prefix}head`)
  }

  /** The range of all rows of the stream, including the head row. */
  get all(): KeyRange {
    return prefixRange(utf8(this.#prefix))
  }

  get snapshot(): Uint8Array {
    return utf8(`${this.#prefix}snapshot`)
  }

  /**
   * Returns the key of the row that holds the events appended by one `decide` call. `last` is the number of its last
   * event.
   */
  batch(last: number): Uint8Array {
    return utf8(`${this.#prefix}events\0${String(last).padStart(DIGITS, '0')}`)
  }

  /** Returns the key range of the rows that contain the stream's events after the first `count`. */
  batchesAfter(count: number): KeyRange {
    return { from: this.batch(count + 1), to: prefixRange(utf8(`${this.#prefix}events\0`)).to }
  }

  /** Returns the key of the row that records the idempotency key of a `decide` call. */
  idempotencyRow(idempotencyKey: string): Uint8Array {
    return utf8(`${this.#prefix}once\0${scopedKey('stream', idempotencyKey)}`)
  }
}

export interface Head {
  readonly length: number
  readonly snapshotAt: number
}

/** The head row of a removed stream, until its other rows are deleted. */
export const REMOVAL_MARKER: Uint8Array = utf8('{"isRemoving":true}')

export const isRemovalMarker = (head: Uint8Array | undefined): boolean =>
  head !== undefined && equalBytes(head, REMOVAL_MARKER)

export interface StoredEvent {
  readonly at: number
  readonly data: unknown
}

export const readHead = (key: Uint8Array, value: Uint8Array): Head =>
  parseRow<Head>(key, value, ({ length, snapshotAt }) => length > 0 && snapshotAt >= 0)

export const readBatch = (key: Uint8Array, value: Uint8Array): readonly StoredEvent[] =>
  parseRow<readonly StoredEvent[]>(
    key,
    value,
    (batch) => batch.length > 0 && batch.every((each) => 'data' in each),
  )

export const lastOfBatch = (key: Uint8Array): number => Number(text(key.subarray(key.length - DIGITS)))
