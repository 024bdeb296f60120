import type { HistoryValue } from '../../history/event.ts'
import { formatValue } from '../../history/value/format-value.ts'
import type { ReadProblem } from './read-problem.ts'

/** Kinds of operations in `IsolationHistory.kind`. */
export const READ = 0
/** A write that the same transaction overwrites later. */
export const INTERMEDIATE_WRITE = 1
/** A transaction's last write to a key, which is the only one that other transactions may read. */
export const FINAL_WRITE = 2

/** The typed arrays of an `IsolationHistory`; transactions, keys and operations are numbered from 0. */
export interface IsolationArrays {
  /** Transactions of session s are `sessionStart[s]` up to (excluding) `sessionStart[s + 1]`. */
  readonly sessionStart: Int32Array
  readonly sessionOf: Int32Array
  /** Operations of transaction t are `operationStart[t]` up to (excluding) `operationStart[t + 1]`. */
  readonly operationStart: Int32Array
  readonly kind: Uint8Array
  readonly key: Int32Array
  /** The numeric code of each operation's value. Equal values have equal codes, and `value()` decodes them. */
  readonly value: Int32Array
  /**
   * Offsets into `readKey` and `readWriter`, which list in order each transaction's reads of values that it did not
   * write. Transaction t has the entries from `readStart[t]` up to (excluding) `readStart[t + 1]`.
   */
  readonly readStart: Int32Array
  readonly readKey: Int32Array
  /** For each read, the transaction that wrote the value, or `initial` for the initial state. It is never the reader itself. */
  readonly readWriter: Int32Array
  /** The keys that transaction t writes, each once: `writeStart[t]` up to (excluding) `writeStart[t + 1]`. */
  readonly writeStart: Int32Array
  readonly writeKey: Int32Array
  /** For each transaction, the `index` of its call event, or its position in the file if the format has no events. */
  readonly eventOf: Int32Array
  /** The original name of each session, indexed by the numbers in `sessionOf`. Used in messages. */
  readonly sessionNames: readonly (number | string)[]
}

/**
 * Ordering constraints between transactions, in addition to the reads-from relation.
 *
 * - `sessions`: the transactions of a session come one after the other, as its client called them.
 * - `time`: each session is a chain in which every transaction took effect before the next one was called.
 * - `reads`: each session is a chain in which every transaction read from the one before it.
 */
export interface KnownOrder {
  readonly within: 'sessions' | 'time' | 'reads'
  /**
   * The transactions of other sessions that took effect before transaction t was called are `earlier[earlierStart[t]]` up to
   * (excluding) `earlier[earlierStart[t + 1]]`. Entries that follow by transitivity may be omitted.
   */
  readonly earlierStart?: Int32Array
  readonly earlier?: Int32Array
}

/** Maps the numeric codes of keys and values back to the originals. */
export interface Dictionary {
  keyAt(key: number): HistoryValue
  valueAt(code: number): HistoryValue
}

/**
 * The input of all isolation checks: sessions of read-write transactions, with the writer of every value that was read. It
 * is stored in typed arrays, at about 21 bytes per operation and 20 per transaction.
 *
 * ```ts
 * const history = readIsolationHistory([bytes])
 * history.transactions // 125000
 * ```
 */
export class IsolationHistory {
  /** @internal */
  readonly arrays: IsolationArrays
  readonly sessions: number
  readonly transactions: number
  readonly operations: number
  readonly keys: number
  /** The id of the fictitious transaction that wrote the initial state: one past the last transaction. */
  readonly initial: number
  /** Reads that are invalid at every isolation level, or whose writer is ambiguous; see `ReadProblem`. */
  readonly problems: readonly ReadProblem[]
  /** @internal */
  readonly order: KnownOrder
  readonly #dictionary: Dictionary

  constructor(
    arrays: IsolationArrays,
    keys: number,
    dictionary: Dictionary,
    problems: readonly ReadProblem[],
    order: KnownOrder = { within: 'sessions' },
  ) {
    this.arrays = arrays
    this.sessions = arrays.sessionStart.length - 1
    this.transactions = arrays.operationStart.length - 1
    this.operations = arrays.kind.length
    this.keys = keys
    this.initial = this.transactions
    this.problems = problems
    this.order = order
    this.#dictionary = dictionary
  }

  /** @internal Returns the same history with additional ordering constraints. */
  withOrder(order: KnownOrder): IsolationHistory {
    return new IsolationHistory(this.arrays, this.keys, this.#dictionary, this.problems, order)
  }

  /** @internal */
  get memoryBytes(): number {
    let bytes = 0
    for (const array of [...Object.values(this.arrays), ...Object.values(this.order)] as unknown[]) {
      if (ArrayBuffer.isView(array)) bytes += array.byteLength
    }
    return bytes
  }

  /** @internal */
  keyName(key: number): string {
    return keyText(this.#dictionary.keyAt(key))
  }

  /** @internal */
  valueName(code: number): string {
    return valueText(this.#dictionary.valueAt(code))
  }

  key(key: number): HistoryValue {
    return this.#dictionary.keyAt(key)
  }

  value(code: number): HistoryValue {
    return this.#dictionary.valueAt(code)
  }

  /** @internal Names a transaction after its call event, such as `T7`. The initial state is named `initial`. */
  transactionName(transaction: number): string {
    return transaction === this.initial ? 'initial' : `T${this.arrays.eventOf[transaction]}`
  }

  /** @internal Names a transaction's session: `session 2`, or the name of the process. */
  sessionName(transaction: number): string {
    return `session ${this.arrays.sessionNames[this.arrays.sessionOf[transaction]!]}`
  }

  /** The value that `writer` left under `key`; undefined for the initial state. */
  written(writer: number, key: number): string | undefined {
    const { operationStart, kind, key: keys, value } = this.arrays
    if (writer === this.initial) return undefined
    for (let at = operationStart[writer]!; at < operationStart[writer + 1]!; at++) {
      if (kind[at] === FINAL_WRITE && keys[at] === key) return this.valueName(value[at]!)
    }
    return undefined
  }

  writes(transaction: number, key: number): boolean {
    const { writeStart, writeKey } = this.arrays
    for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
      if (writeKey[at] === key) return true
    }
    return false
  }
}

/** Formats a key for messages, without quotes around simple words. */
export function keyText(key: HistoryValue): string {
  return typeof key === 'string' && /^[\w.:/-]{1,20}$/.test(key) ? key : valueText(key)
}

export function valueText(value: HistoryValue): string {
  return formatValue(value, { charactersMax: 20 })
}
