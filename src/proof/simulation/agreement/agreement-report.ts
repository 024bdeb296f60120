import type { FaultKind } from '../scenario-options.ts'

/** What may be chosen for the seeds of a protocol. */
export interface AgreementOptions {
  readonly nodes: number
  /** So many of them say different things to different nodes. */
  readonly liars: number
  readonly without: readonly FaultKind[]
}

/** Runs a protocol alone, seed after seed, and says what came of it. */
export interface AgreementStudy {
  run(seed: number): void
  report(): AgreementReport
  price(): DecisionCost
  /** What happened in a seed, as a picture. */
  draw(seed: number): string
}

/** What one decision costs. */
export interface DecisionCost {
  /** Messages that follow one another until it is made. */
  readonly inARow: number
  readonly messages: number
  readonly bytes: number
  /** The longest that somebody waited for it while a node was dead, and while the network was split. */
  readonly crashMs: number
  readonly cutMs: number
}

export interface AgreementReport {
  /** Seeds in which two nodes decided differently. */
  readonly disagreed: readonly number[]
  /** Seeds in which something was still undecided long after the last fault. */
  readonly unfinished: readonly number[]
  /** Seeds in which nodes agreed, and broke an invariant of their protocol. */
  readonly broken?: readonly number[]
  /** Rows of the same columns. */
  readonly table: readonly Readonly<Record<string, string | number>>[]
  /** A sentence each. */
  readonly verdict: readonly string[]
  /** The seed that shows most. */
  readonly shown: number
}
