import type { HistoryValue } from '../../history/event.ts'
import type { DependencyKind } from '../graph/edge-kind.ts'
import type { GraphBuilder } from '../graph/graph.ts'
import type { Findings } from './findings.ts'

export interface SupposedOrder {
  /** Whether to assume a version order, to test if it explains the history (default false). */
  readonly supposesReturnOrder?: boolean
}

/** The dependencies that can be inferred between the transactions of a history. */
export interface Inference {
  /** Nodes are the transactions by index, auxiliary nodes after them. */
  readonly graph: GraphBuilder
  readonly findings: Findings
  /** Whether the order of the committed writes of every key is known. */
  readonly isOrderKnown: boolean
  /** Adds transitive edges between the transactions in cycles, where that reveals stricter anomalies. */
  readonly linkMissed?: (isMember: Uint8Array) => void
  /** Why there is an edge of this kind. */
  reasonFor(from: number, to: number, kind: DependencyKind): Reason | undefined
}

/** What an edge was inferred from. */
export interface Reason {
  /** The key that both transactions touched. */
  readonly key: HistoryValue
  /** What the first wrote, or read; undefined where the key was not written yet. */
  readonly before: HistoryValue | undefined
  /** What the second wrote, or read. */
  readonly after: HistoryValue
  /** A clause that completes `T1 < T2, because …`, with the names of both put in. */
  explain(from: string, to: string): string
  /** The same in a few words, for the drawing. */
  readonly label: string
}
