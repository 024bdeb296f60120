import type { Effort } from '../effort.ts'
import { PASS } from './edge-kind.ts'
import type { Graph } from './graph.ts'

/** One edge of a path. `kinds` holds those of the edge's dependency kinds that the search was allowed to follow. */
export interface Step {
  readonly from: number
  readonly to: number
  readonly kinds: number
}

export interface PathLimits {
  /** The maximum number of edges in a path. A run of edges through auxiliary (non-transaction) nodes counts as one. */
  readonly lengthMax: number
  /** A topological ranking over the allowed edges. Nodes ranked after the goal cannot reach it, and are skipped. */
  readonly ranks?: Int32Array | undefined
}

/**
 * Finds shortest paths in one graph by breadth-first search. Edges out of auxiliary (non-transaction) nodes have length
 * 0.
 */
export class PathFinder {
  readonly #graph: Graph
  readonly #effort: Effort
  readonly #seen: Int32Array
  readonly #cameBy: Int32Array
  readonly #cameFrom: Int32Array
  #search = 0

  constructor(graph: Graph, effort: Effort) {
    this.#graph = graph
    this.#effort = effort
    this.#seen = new Int32Array(graph.nodes)
    this.#cameBy = new Int32Array(graph.nodes)
    this.#cameFrom = new Int32Array(graph.nodes)
  }

  /** Finds a shortest path over edge kinds in `allowed`. Returns undefined if there is none within the limits or the budget. */
  find(from: number, to: number, allowed: number, { lengthMax, ranks }: PathLimits): Step[] | undefined {
    const search = ++this.#search
    const seen = this.#seen
    const { offsets, targets, kinds } = this.#graph
    const rankMax = ranks === undefined ? 0 : ranks[to]!
    if (ranks !== undefined && ranks[from]! > rankMax) return undefined
    if (from === to) return []
    seen[from] = search
    let level = [from]
    for (let length = 0; level.length > 0 && length <= lengthMax; length++) {
      // Follow the zero-length edges (`PASS`) first. Their targets are at the same distance from the start, so they are
      // appended to `level` during the loop, before a regular edge can put them in the next level.
      for (let at = 0; at < level.length; at++) {
        const node = level[at]!
        const end = offsets[node + 1]!
        if (!this.#effort.spend(end - offsets[node]! + 1)) return undefined
        for (let edge = offsets[node]!; edge < end; edge++) {
          if ((kinds[edge]! & allowed) !== PASS) continue
          const target = targets[edge]!
          if (seen[target] === search) continue
          if (ranks !== undefined && ranks[target]! > rankMax) continue
          seen[target] = search
          this.#cameBy[target] = edge
          this.#cameFrom[target] = node
          if (target === to) return this.#pathTo(from, to, allowed)
          level.push(target)
        }
      }
      if (length === lengthMax) return undefined
      const next: number[] = []
      for (const node of level) {
        const end = offsets[node + 1]!
        for (let edge = offsets[node]!; edge < end; edge++) {
          const kind = kinds[edge]! & allowed
          if (kind === 0 || kind === PASS) continue
          const target = targets[edge]!
          if (seen[target] === search) continue
          if (ranks !== undefined && ranks[target]! > rankMax) continue
          seen[target] = search
          this.#cameBy[target] = edge
          this.#cameFrom[target] = node
          if (target === to) return this.#pathTo(from, to, allowed)
          next.push(target)
        }
      }
      level = next
    }
    return undefined
  }

  #pathTo(from: number, to: number, allowed: number): Step[] {
    const steps: Step[] = []
    for (let node = to; node !== from; node = this.#cameFrom[node]!) {
      const kinds = this.#graph.kinds[this.#cameBy[node]!]! & allowed
      steps.push({ from: this.#cameFrom[node]!, to: node, kinds })
    }
    return steps.reverse()
  }
}
