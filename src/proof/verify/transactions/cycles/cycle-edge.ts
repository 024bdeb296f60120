import type { DependencyKind } from '../graph/edge-kind.ts'

/** An edge of a cycle: transaction `from` must precede transaction `to`, for the given reason. */
export interface CycleEdge {
  /** The index of the earlier transaction. */
  readonly from: number
  readonly to: number
  readonly kind: DependencyKind
}

export const isRw = ({ kind }: CycleEdge): boolean => kind === 'rw' || kind === 'rw-predicate'
export const isVisible = ({ kind }: CycleEdge): boolean => kind === 'wr' || kind === 'process'

/**
 * Whether the cycle violates prefix consistency: every anti-dependency in it comes directly after a write-read edge or
 * a client-order edge.
 */
export const isPrefixCycle = (edges: readonly CycleEdge[]): boolean =>
  edges.every((edge, at) => !isRw(edge) || isVisible(edges.at(at - 1)!))

/**
 * The suffix of an anomaly name. It says whether the cycle may use client order (`-process`) or real-time order
 * (`-realtime`) in addition to data dependencies.
 */
export type Suffix = '' | '-process' | '-realtime'
