/**
 * A run as it is embedded in the page: columns of numbers, with each string stored once. Times are
 * microseconds from the first event. `call`, `time` and `process` are deltas from the previous row, which
 * compress better.
 */
export interface PackedHistory {
  readonly functions: readonly string[]
  readonly processes: readonly string[]
  /** Keys, values and responses, formatted for display. */
  readonly texts: readonly string[]
  /** The length to which the strings in `texts` were truncated, to keep the page small. */
  readonly charactersMax: number
  readonly hasTimes: boolean
  readonly call: readonly number[]
  /** The number of events from the call to its completion; 0 if it never completed. */
  readonly events: readonly number[]
  readonly time: readonly number[]
  readonly duration: readonly number[]
  /** For each operation, the index of its process in `processes`, as a delta from the previous operation's. */
  readonly process: readonly number[]
  /** For each operation, the index of its function in `functions`. */
  readonly f: readonly number[]
  /** `OK`, `FAILED` or `UNKNOWN`. */
  readonly outcome: readonly number[]
  /**
   * For each operation, the 1-based index of its key in `texts`, or 0 if it has none. `value`, `answer` and `error` are
   * encoded in the same way.
   */
  readonly key: readonly number[]
  readonly value: readonly number[]
  readonly answer: readonly number[]
  readonly error: readonly number[]
  readonly faults: readonly PackedFault[]
  readonly anomalies: readonly PackedAnomaly[]
}

export interface PackedFault {
  readonly kind: string
  readonly described: string
  readonly error: string
  /** The start time, in microseconds. */
  readonly begin: number
  readonly end: number
}

export interface PackedAnomaly {
  readonly name: string
  /** For each operation involved in the anomaly, the history index of its call event. */
  readonly calls: readonly number[]
}

export const OK = 0
export const FAILED = 1
export const UNKNOWN = 2
export const outcomeNames = ['ok', 'failed', 'unknown'] as const

/** The history in typed arrays, so that a hundred thousand operations can be scanned on every mouse move. */
export interface OperationColumns {
  readonly size: number
  readonly call: Int32Array
  /** For each operation, the history index of its completion event, or -1 if it never completed. */
  readonly end: Int32Array
  /** The start time of each operation, in microseconds. */
  readonly from: Float64Array
  readonly to: Float64Array
  readonly process: Int32Array
  readonly f: Int32Array
  readonly outcome: Uint8Array
  readonly key: Int32Array
  readonly value: Int32Array
  readonly answer: Int32Array
  readonly error: Int32Array
  /** 1 if the operation is part of an anomaly. */
  readonly isAnomalous: Uint8Array
}

export function unpackColumns(packed: PackedHistory): OperationColumns {
  const size = packed.call.length
  const call = Int32Array.from(running(packed.call))
  const from = Float64Array.from(running(packed.time))
  const anomalous = new Set(packed.anomalies.flatMap(({ calls }) => calls))
  return {
    size,
    call,
    end: Int32Array.from(packed.events, (events, row) => (events === 0 ? -1 : call[row]! + events)),
    from,
    to: Float64Array.from(packed.duration, (duration, row) => from[row]! + duration),
    process: Int32Array.from(running(packed.process)),
    f: Int32Array.from(packed.f),
    outcome: Uint8Array.from(packed.outcome),
    key: Int32Array.from(packed.key),
    value: Int32Array.from(packed.value),
    answer: Int32Array.from(packed.answer),
    error: Int32Array.from(packed.error),
    isAnomalous: Uint8Array.from(call, (each) => (anomalous.has(each) ? 1 : 0)),
  }
}

/** Delta-encodes the values, starting from 0. */
export function differences(values: readonly number[]): number[] {
  return values.map((value, i) => value - (i === 0 ? 0 : values[i - 1]!))
}

function running(steps: readonly number[]): number[] {
  let sum = 0
  return steps.map((step) => (sum += step))
}

/** Returns the row of the operation whose call or completion has the history index `event`, or -1 if there is none. */
export function rowOfEvent(columns: OperationColumns, event: number): number {
  let low = 0
  let high = columns.size - 1
  while (low <= high) {
    const middle = (low + high) >> 1
    const call = columns.call[middle]!
    if (call === event) return middle
    if (call < event) low = middle + 1
    else high = middle - 1
  }
  return columns.end.indexOf(event)
}
