import { IntList } from '../history/int-list.ts'
import type { IsolationHistory } from '../history/isolation-history.ts'
import type { ChainGraph } from './chain-graph.ts'
import { EARLIER, READS_FROM } from './chain-graph.ts'

/** The rules by which an edge can be inferred; see `InferredEdges`. */
export const OVERWRITTEN = 0
export const READ_BEFORE = 1
export const WRITE_CONFLICT = 2

/**
 * Edges between transactions that every commit order must respect. Each edge leads from a transaction A to a
 * transaction B, and stores a `key`, a `third` transaction, and the rule by which it was inferred:
 *
 * - `OVERWRITTEN`: `third` read `key` from B, although it also saw A, which writes `key` too. So A committed before B.
 * - `READ_BEFORE`: A read `key` from `third`, and B overwrites `key` after `third`. So B committed after A had read.
 * - `WRITE_CONFLICT`: both write `key`, and B cannot have committed before A began. So A committed before B began.
 */
export class InferredEdges {
  readonly #from = new IntList()
  readonly #to = new IntList()
  readonly #rule = new IntList()
  readonly #third = new IntList()
  readonly #key = new IntList()

  get count(): number {
    return this.#from.length
  }

  get memoryBytes(): number {
    return this.#from.items.byteLength * 5
  }

  add(from: number, to: number, rule: number, third: number, key: number): void {
    const last = this.#from.length - 1
    if (last >= 0 && this.#from.items[last] === from && this.#to.items[last] === to) return
    this.#from.push(from)
    this.#to.push(to)
    this.#rule.push(rule)
    this.#third.push(third)
    this.#key.push(key)
  }

  from(edge: number): number {
    return this.#from.items[edge]!
  }

  to(edge: number): number {
    return this.#to.items[edge]!
  }

  rule(edge: number): number {
    return this.#rule.items[edge]!
  }

  third(edge: number): number {
    return this.#third.items[edge]!
  }

  key(edge: number): number {
    return this.#key.items[edge]!
  }
}

/**
 * Maps transactions to graph nodes. If `split` is true, each transaction has two nodes: its snapshot (the reads) and
 * its commit (the writes). Otherwise it has one.
 */
export class Nodes {
  readonly split: boolean
  readonly count: number
  readonly chainStart: Int32Array
  readonly chainOf: Int32Array

  constructor(history: IsolationHistory, split: boolean) {
    const { sessionStart, sessionOf } = history.arrays
    this.split = split
    this.count = history.transactions * (split ? 2 : 1)
    this.chainStart = split ? sessionStart.map((start) => start * 2) : sessionStart
    if (split) {
      this.chainOf = new Int32Array(this.count)
      for (let node = 0; node < this.count; node++) this.chainOf[node] = sessionOf[node >> 1]!
    } else this.chainOf = sessionOf
  }

  read(transaction: number): number {
    return this.split ? transaction * 2 : transaction
  }

  write(transaction: number): number {
    return this.split ? transaction * 2 + 1 : transaction
  }

  transaction(node: number): number {
    return this.split ? node >> 1 : node
  }
}

/**
 * Builds the graph of reads-from edges, known ordering edges and inferred edges. Edges from and to the initial state are
 * omitted.
 */
export function buildGraph(
  history: IsolationHistory,
  nodes: Nodes,
  inferred: InferredEdges | undefined,
): ChainGraph {
  const { readStart, readWriter } = history.arrays
  const { earlierStart, earlier } = history.order
  const start = new Int32Array(nodes.count + 1)
  for (let reader = 0; reader < history.transactions; reader++) {
    const node = nodes.read(reader)
    for (let at = readStart[reader]!; at < readStart[reader + 1]!; at++) {
      if (readWriter[at] !== history.initial) start[node + 1]!++
    }
    if (earlierStart !== undefined) start[node + 1]! += earlierStart[reader + 1]! - earlierStart[reader]!
  }
  const edges = inferred?.count ?? 0
  for (let edge = 0; edge < edges; edge++) start[inferred!.to(edge) + 1]!++
  for (let node = 0; node < nodes.count; node++) start[node + 1]! += start[node]!
  const predecessor = new Int32Array(start[nodes.count]!)
  const label = new Int32Array(predecessor.length)
  const cursor = start.slice(0, nodes.count)
  for (let reader = 0; reader < history.transactions; reader++) {
    const node = nodes.read(reader)
    for (let at = readStart[reader]!; at < readStart[reader + 1]!; at++) {
      if (readWriter[at] === history.initial) continue
      const place = cursor[node]!++
      predecessor[place] = nodes.write(readWriter[at]!)
      label[place] = READS_FROM
    }
    if (earlierStart === undefined) continue
    for (let at = earlierStart[reader]!; at < earlierStart[reader + 1]!; at++) {
      const place = cursor[node]!++
      predecessor[place] = nodes.write(earlier![at]!)
      label[place] = EARLIER
    }
  }
  for (let edge = 0; edge < edges; edge++) {
    const place = cursor[inferred!.to(edge)]!++
    predecessor[place] = inferred!.from(edge)
    label[place] = edge
  }
  return {
    chainStart: nodes.chainStart,
    chainOf: nodes.chainOf,
    predecessorStart: start,
    predecessor,
    label,
  }
}
