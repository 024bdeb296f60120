import type { FaultKind } from '../scenario-options.ts'

/** The options for simulating a protocol. */
export interface AgreementOptions {
  readonly nodes: number
  /** The number of Byzantine nodes, which send different messages to different nodes. */
  readonly liars: number
  readonly without: readonly FaultKind[]
}

/** Runs one protocol over many seeds and reports the results. */
export interface AgreementStudy {
  run(seed: number): void
  report(): AgreementReport
  price(): DecisionCost
  /** Draws the events of one seed. */
  draw(seed: number): string
}

/** The cost of one consensus decision. */
export interface DecisionCost {
  /** The number of sequential message delays until the decision. */
  readonly inARow: number
  readonly messages: number
  readonly bytes: number
  /** The longest wait for a decision during a crash (`crashMs`) and during a network partition (`cutMs`). */
  readonly crashMs: number
  readonly cutMs: number
}

export interface AgreementReport {
  /** Seeds in which two nodes decided differently. */
  readonly disagreed: readonly number[]
  /** Seeds in which something was still undecided long after the last fault. */
  readonly unfinished: readonly number[]
  /** Seeds in which the nodes agreed but violated an invariant of their protocol. */
  readonly broken?: readonly number[]
  /** The rows of the report's table, which all have the same columns. */
  readonly table: readonly Readonly<Record<string, string | number>>[]
  /** The conclusions of the report, with one sentence per array element. */
  readonly verdict: readonly string[]
  /** The seed of the run to show as a diagram. A run in which something went wrong is preferred. */
  readonly shown: number
}
