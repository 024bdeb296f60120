import { ANY_RW, PASS, PROCESS, REAL_TIME, WR, WW } from '../graph/edge-kind.ts'
import { type Graph, GraphBuilder } from '../graph/graph.ts'

/**
 * Product graphs reduce the search for a specific class of cycle to a search for any cycle, which takes linear time. A
 * product graph has two copies of each original node, and the kind of an edge decides which copy it leads to.
 */

/**
 * Builds a graph whose cycles are those of `graph` with no two anti-dependencies (`rw` edges) in a row. Each node has a
 * second copy, which `rw` edges lead to and never leave from.
 *
 * Snapshot isolation forbids exactly these cycles (Cerone and Gotsman, "Analysing Snapshot Isolation", PODC 2016). A
 * non-`rw` edge A → B means that A committed before B's snapshot, and so before B's commit. An `rw` edge B → C means
 * that B's snapshot preceded C's commit, so A also committed before C. Commit times would therefore increase all the
 * way around the cycle, which is impossible.
 */
export function nonadjacentProduct(graph: Graph): Graph {
  return product(graph, (add, from, to, kinds, half) => {
    const others = kinds & (WW | WR | PROCESS | REAL_TIME)
    if (others !== 0) add(from, to, others, 0)
    if (half === 0 && (kinds & ANY_RW) !== 0) add(from, to, kinds & ANY_RW, 1)
  })
}

/**
 * Builds a graph whose cycles are those of `graph` in which each anti-dependency directly follows a write-read edge or
 * an ordering edge. Edges of those two kinds lead to a second copy of their target node.
 *
 * Prefix consistency forbids exactly these cycles. Unlike snapshot isolation (`nonadjacentProduct`), it allows
 * concurrent writes to a key, so a `ww` edge orders two commits but says nothing about a snapshot. Tests compare both
 * constructions with an exhaustive search.
 */
export function prefixProduct(graph: Graph): Graph {
  return product(graph, (add, from, to, kinds, half) => {
    const visible = kinds & (WR | PROCESS | REAL_TIME)
    if (visible !== 0) add(from, to, visible, 1)
    if ((kinds & WW) !== 0) add(from, to, WW, 0)
    if (half === 1 && (kinds & ANY_RW) !== 0) add(from, to, kinds & ANY_RW, 0)
  })
}

type Half = 0 | 1
type AddEdge = (from: number, to: number, kinds: number, half: Half) => void

function product(
  { nodes, offsets, targets, kinds }: Graph,
  lift: (add: AddEdge, from: number, to: number, kinds: number, half: Half) => void,
): Graph {
  const builder = new GraphBuilder(nodes * 2, targets.length * 2)
  for (const half of [0, 1] as const) {
    const base = half * nodes
    const add: AddEdge = (from, to, kind, toHalf) => builder.add(base + from, toHalf * nodes + to, kind)
    for (let from = 0; from < nodes; from++) {
      for (let edge = offsets[from]!; edge < offsets[from + 1]!; edge++) {
        const to = targets[edge]!
        lift(add, from, to, kinds[edge]!, half)
        if ((kinds[edge]! & PASS) !== 0) add(from, to, PASS, half)
      }
    }
  }
  return builder.build()
}
