import type { HistoryValue } from '../../history/event.ts'
import type { DependencyKind } from '../graph/edge-kind.ts'
import type { GraphBuilder } from '../graph/graph.ts'
import type { Findings } from './findings.ts'

export interface SupposedOrder {
  /**
   * If true, guess that each key's versions were written in the order in which their transactions returned. The checker
   * uses this to test whether that order explains the history (default false).
   */
  readonly supposesReturnOrder?: boolean
}

/** The dependencies that can be inferred between the transactions of a history. */
export interface Inference {
  /**
   * The dependency graph. Its first nodes are the transactions, by index. The rest are auxiliary nodes that keep the
   * number of edges linear.
   */
  readonly graph: GraphBuilder
  readonly findings: Findings
  /** Whether the order of the committed writes of every key is known. */
  readonly isOrderKnown: boolean
  /**
   * Adds direct edges from readers to the later appends that they missed, for transactions that lie on a cycle
   * (`isMember`). These edges can reveal more severe anomalies.
   */
  readonly linkMissed?: (isMember: Uint8Array) => void
  /** Returns the reason for an edge of this kind between two transactions. */
  reasonFor(from: number, to: number, kind: DependencyKind): Reason | undefined
}

/** The evidence from which an edge was inferred. */
export interface Reason {
  /** The key that both transactions touched. */
  readonly key: HistoryValue
  /**
   * The value that the dependency's source transaction wrote or read; undefined if the key had not been written yet.
   */
  readonly before: HistoryValue | undefined
  /** The value that the dependency's target transaction wrote or read. */
  readonly after: HistoryValue
  /** Returns a clause that completes `T1 < T2, because …`, given the names of both transactions. */
  explain(from: string, to: string): string
  /** A short form of the explanation, for the drawing. */
  readonly label: string
}
