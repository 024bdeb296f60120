/** Explains why a part of a history is not linearizable. It is plain data. */
export interface Witness {
  readonly key: string
  /** A one-sentence summary of the linearizability violation. */
  readonly summary: string
  /** A multi-line explanation of the linearizability violation. */
  readonly explanation: string
  /** A text drawing of the conflicting operations on a timeline, sized for an 80-column terminal. */
  readonly drawing: string
  /** The explanation and the drawing. */
  readonly text: string
  /** The conflicting operations as structured timeline data, from which `drawing` is rendered. */
  readonly timeline: Timeline
  /**
   * One valid order of the operations in the history's longest linearizable prefix, given as their call events.
   * Operations that had not returned by the end of the prefix are treated as having an unknown outcome, and are omitted
   * if they had no visible effect.
   */
  readonly prefix: readonly number[]
  /** The last few operations of `prefix`, each with the object's state after it. */
  readonly lastSteps: readonly WitnessStep[]
  /** The first operation to return after the longest linearizable prefix of the history. No valid order includes it. */
  readonly blocked: WitnessOperation
  /**
   * The operations whose results contradict each other, in call order. They conflict whether or not the history's other
   * writes took effect, and wherever between its call and return each of those writes is placed.
   */
  readonly conflict: readonly WitnessOperation[]
  /**
   * True if `conflict` is minimal: treating the outcome of any one of its operations as unknown would allow a valid
   * order. False if the checker's budget ran out before that was established.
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
