/**
 * The kinds of dependency between transactions, as bits so that one edge can have several (Adya 1999, chapter
 * 3):
 *
 * - `WW`: the second overwrote a version of the first. `WR`: the second read a version of the first.
 * - `RW`: the first read a version that the second overwrote. `RW_PREDICATE`: the same for a predicate read.
 * - `PROCESS`: one client called the second after the first. `REAL_TIME`: the first returned before the
 *   second's call.
 * - `PASS`: continues the dependency that led to an auxiliary node, which is not a transaction.
 */
export const WW = 1
export const WR = 2
export const RW = 4
export const RW_PREDICATE = 8
export const PROCESS = 16
export const REAL_TIME = 32
export const PASS = 64

export const ANY_RW = RW | RW_PREDICATE

export type DependencyKind = 'ww' | 'wr' | 'rw' | 'rw-predicate' | 'process' | 'realtime'

const names: readonly (readonly [bit: number, name: DependencyKind])[] = [
  // Ordered from the most to the least informative kind. An edge with several kinds is shown as the first that matches.
  [WW, 'ww'],
  [WR, 'wr'],
  [PROCESS, 'process'],
  [REAL_TIME, 'realtime'],
  [RW, 'rw'],
  [RW_PREDICATE, 'rw-predicate'],
]

/** Returns the kind that is displayed for an edge with these bits. */
export function dependencyKind(bits: number): DependencyKind {
  return names.find(([bit]) => (bits & bit) !== 0)?.[1] ?? 'realtime'
}
