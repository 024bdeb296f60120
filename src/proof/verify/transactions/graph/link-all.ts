import { PASS } from './edge-kind.ts'
import type { GraphBuilder } from './graph.ts'

/**
 * The maximum number of edges for which sources are linked directly to targets. Up to this size, direct edges cost no
 * more than routing through auxiliary nodes, and make cycles faster to find.
 */
const DIRECT_EDGES_MAX = 1024

/**
 * Adds an edge from each of `sources` to each of `targets`, except from a node to itself.
 *
 * For large sets, two chains of auxiliary nodes keep the number of edges linear. Each node of one chain reaches a
 * prefix of `targets`, and each node of the other reaches a suffix. A source that is also a target skips itself by
 * linking to the prefix before it and the suffix after it.
 */
export function linkAll(
  graph: GraphBuilder,
  sources: readonly number[],
  targets: readonly number[],
  kind: number,
): void {
  if (sources.length * targets.length <= DIRECT_EDGES_MAX) {
    for (const source of sources) {
      for (const target of targets) if (source !== target) graph.add(source, target, kind)
    }
    return
  }
  const placeOf = new Map<number, number>()
  const onward: number[] = []
  const backward: number[] = []
  for (const [place, target] of targets.entries()) {
    placeOf.set(target, place)
    const forth = graph.addNode()
    const back = graph.addNode()
    graph.add(forth, target, PASS)
    graph.add(back, target, PASS)
    if (place > 0) {
      graph.add(onward[place - 1]!, forth, PASS)
      graph.add(back, backward[place - 1]!, PASS)
    }
    onward.push(forth)
    backward.push(back)
  }
  for (const source of sources) {
    const place = placeOf.get(source)
    if (place === undefined) graph.add(source, onward[0]!, kind)
    else {
      if (place + 1 < targets.length) graph.add(source, onward[place + 1]!, kind)
      if (place > 0) graph.add(source, backward[place - 1]!, kind)
    }
  }
}
