/** Explains why a part of a history is not linearizable. It is plain data. */
export interface Witness {
  readonly key: string
  /** One sentence. */
  readonly summary: string
  /** A longer explanation, over several lines. */
  readonly explanation: string
  /** The conflict on a time line, at most 100 columns wide. */
  readonly drawing: string
  /** The explanation and the drawing. */
  readonly text: string
  /** The drawing as data. */
  readonly timeline: Timeline
  /**
   * One valid order of the longest linearizable prefix, as call events. Operations that had not returned by
   * its end count as unknown, and are omitted if they had no visible effect.
   */
  readonly prefix: readonly number[]
  /** The last of these, with the state that each led to. */
  readonly lastSteps: readonly WitnessStep[]
  /** The operation that returned right after the prefix, and cannot be ordered. */
  readonly blocked: WitnessOperation
  /**
   * The operations, in call order, whose results contradict each other even if every other write is optional
   * between its call and its return.
   */
  readonly conflict: readonly WitnessOperation[]
  /**
   * True if making any one of them unknown would allow an order. False if the budget ran out before that was
   * established.
   */
  readonly isIrreducible: boolean
}

export interface WitnessOperation {
  /** The positions of the operation's call and return events in the history. */
  readonly call: number
  readonly return: number | undefined
  readonly process: number | string
  /** The operation's description, such as `read → 3`. */
  readonly text: string
}

export interface WitnessStep extends WitnessOperation {
  readonly stateAfter: string
}

/** A timeline of operations as bars, with one row per process. It is independent of how it is drawn. */
export interface Timeline {
  /** The events at which a bar begins or ends, in order. A bar's ends are indexes into this list. */
  readonly events: readonly number[]
  readonly rows: readonly TimelineRow[]
}

export interface TimelineRow {
  readonly process: number | string
  readonly bars: readonly TimelineBar[]
}

export interface TimelineBar {
  readonly call: number
  readonly from: number
  readonly to: number
  readonly text: string
  /** Whether this is the operation that cannot be ordered. */
  readonly isBlocked: boolean
}
