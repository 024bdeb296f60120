import { ANY_RW, PASS, PROCESS, REAL_TIME, WR, WW } from '../graph/edge-kind.ts'
import { type Graph, GraphBuilder } from '../graph/graph.ts'

/**
 * Product graphs, which have two copies of each node; the second copy records how the node was reached. A cycle in a product
 * graph corresponds to a cycle of a specific class in the original, so finding components detects that class in linear time.
 */

/**
 * Builds the product graph for cycles whose anti-dependencies are not adjacent. The second copy of a node is reached by an
 * anti-dependency, and no anti-dependency leaves it. Snapshot isolation forbids exactly these cycles (Cerone and Gotsman,
 * "Analysing Snapshot Isolation", PODC 2016). Reason: a transaction takes its snapshot at time s and commits at c > s. An
 * `rw` edge means that the source's s precedes the target's c, and any other edge that the source's c precedes the target's
 * s. So any other edge, alone or followed by `rw`, orders two commit times, and a cycle of them is impossible.
 */
export function nonadjacentProduct(graph: Graph): Graph {
  return product(graph, (add, from, to, kinds, half) => {
    const others = kinds & (WW | WR | PROCESS | REAL_TIME)
    if (others !== 0) add(from, to, others, 0)
    if (half === 0 && (kinds & ANY_RW) !== 0) add(from, to, kinds & ANY_RW, 1)
  })
}

/**
 * Builds the product graph for cycles in which each anti-dependency directly follows a read dependency or an order edge,
 * which lead to the second copy of a node. Prefix consistency forbids exactly these cycles. The argument is that of
 * `nonadjacentProduct`, except that `ww` only orders two commit times, because write conflicts do not abort a transaction.
 * Tests compare both products with an exhaustive search.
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
