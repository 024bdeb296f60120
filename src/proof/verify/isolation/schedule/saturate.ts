import { assert } from '../../../../foundation/assert.ts'
import { type ChainGraph, orderNodes } from '../graph/chain-graph.ts'
import {
  buildGraph,
  InferredEdges,
  type Nodes,
  OVERWRITTEN,
  READ_BEFORE,
  WRITE_CONFLICT,
} from '../graph/inferred-edges.ts'
import { indexBelow, type WritersByKey } from '../graph/writers-by-key.ts'
import type { IsolationHistory } from '../history/isolation-history.ts'
import { PairTable } from '../history/pair-table.ts'
import type { StaleInitialRead } from '../weak/commit-constraints.ts'
import type { ReadSlots } from './read-slots.ts'

export interface SaturationInput {
  readonly history: IsolationHistory
  readonly nodes: Nodes
  readonly slots: ReadSlots
  readonly byKey: WritersByKey
  /** Whether transactions that write the same key must not overlap. */
  readonly forbidsWriteConflicts: boolean
  readonly memoryBytesMax: number
  /**
   * Called periodically with the number of steps done since the last call. Returning true means that the budget is
   * exhausted, and stops the inference.
   */
  readonly spend: (steps: number) => boolean
}

export type Saturation =
  | {
      readonly kind: 'cycle'
      readonly graph: ChainGraph
      readonly edges: InferredEdges
      readonly placed: Uint8Array
    }
  | {
      readonly kind: 'stale-initial-read'
      readonly graph: ChainGraph
      readonly edges: InferredEdges
      readonly read: StaleInitialRead
    }
  | {
      readonly kind: 'saturated'
      readonly graph: ChainGraph
      readonly edges: InferredEdges
      /**
       * For each graph node, the number of nodes that must precede it. This approximates when the node's transaction
       * ran.
       */
      readonly rank: Int32Array
      readonly memoryBytes: number
    }
  | { readonly kind: 'spent'; readonly what: 'memory' | 'steps' }

/**
 * Adds the edges that every order must respect, until a fixed point is reached:
 *
 * - `OVERWRITTEN`: if R reads from write A, and write B of the same key precedes R, then B precedes A.
 * - `READ_BEFORE`: if R reads from write A, and write B of the same key follows A, then B follows R.
 * - `WRITE_CONFLICT`: writers of a key must not overlap, so if A begins before B commits, A commits before B begins.
 *
 * Precedence is decided with vector clocks, one counter per session and node. They are rebuilt in each round,
 * so a round costs as much as a causal consistency check.
 */
export function saturate(input: SaturationInput): Saturation {
  const { history, nodes } = input
  const edges = new InferredEdges()
  const known = new PairTable()
  const clockBytes = nodes.count * history.sessions * 4
  if (clockBytes > input.memoryBytesMax) return { kind: 'spent', what: 'memory' }
  const clocks = new Int32Array(nodes.count * history.sessions)
  for (;;) {
    const graph = buildGraph(history, nodes, edges)
    const { order, placed, complete } = orderNodes(graph)
    if (!complete) return { kind: 'cycle', graph, edges, placed }
    const before = edges.count
    const round = new Round(input, graph, order, clocks, edges, known)
    if (!round.fillClocks() || !round.infer()) return { kind: 'spent', what: 'steps' }
    if (round.staleInitialRead !== undefined) {
      return { kind: 'stale-initial-read', graph, edges, read: round.staleInitialRead }
    }
    const memoryBytes = clockBytes + edges.memoryBytes + known.memoryBytes
    if (memoryBytes > input.memoryBytesMax) return { kind: 'spent', what: 'memory' }
    if (edges.count === before) return { kind: 'saturated', graph, edges, rank: round.ranks(), memoryBytes }
  }
}

const STEPS_BETWEEN_LOOKS = 1 << 18

class Round {
  readonly #input: SaturationInput
  readonly #graph: ChainGraph
  readonly #order: Int32Array
  readonly #clocks: Int32Array
  readonly #edges: InferredEdges
  readonly #known: PairTable
  readonly #width: number
  #steps = 0
  staleInitialRead: StaleInitialRead | undefined = undefined

  constructor(
    input: SaturationInput,
    graph: ChainGraph,
    order: Int32Array,
    clocks: Int32Array,
    edges: InferredEdges,
    known: PairTable,
  ) {
    this.#input = input
    this.#graph = graph
    this.#order = order
    this.#clocks = clocks
    this.#edges = edges
    this.#known = known
    this.#width = input.history.sessions
  }

  /**
   * Returns false once the step budget is exhausted. To save time it consults the budget only every
   * `STEPS_BETWEEN_LOOKS` steps, or when `isEnd` marks the end of a pass.
   */
  #goesOn(isEnd = false): boolean {
    if (!isEnd && this.#steps < STEPS_BETWEEN_LOOKS) return true
    const steps = this.#steps
    this.#steps = 0
    return !this.#input.spend(steps)
  }

  /**
   * Computes each node's vector clock: `clocks[node * width + s]` is the number of nodes of session s that precede it.
   * Returns false if the budget ran out.
   */
  fillClocks(): boolean {
    const { chainStart, chainOf, predecessorStart, predecessor } = this.#graph
    const clocks = this.#clocks
    const width = this.#width
    for (const node of this.#order) {
      if (!this.#goesOn()) return false
      const chain = chainOf[node]!
      const base = node * width
      if (node === chainStart[chain]) clocks.fill(0, base, base + width)
      else clocks.copyWithin(base, base - width, base)
      clocks[base + chain] = node - chainStart[chain]!
      this.#steps += width
      for (let at = predecessorStart[node]!; at < predecessorStart[node + 1]!; at++) {
        const from = predecessor[at]!
        const fromChain = chainOf[from]!
        const place = from - chainStart[fromChain]!
        if (clocks[base + fromChain]! > place) continue
        const fromBase = from * width
        for (let i = 0; i < width; i++) {
          if (clocks[fromBase + i]! > clocks[base + i]!) clocks[base + i] = clocks[fromBase + i]!
        }
        clocks[base + fromChain] = place + 1
        this.#steps += width
      }
    }
    return this.#goesOn(true)
  }

  ranks(): Int32Array {
    return Int32Array.from(this.#order, (_, node) => {
      let sum = 0
      for (let at = node * this.#width; at < (node + 1) * this.#width; at++) sum += this.#clocks[at]!
      return sum
    })
  }

  /** Adds the edges that follow from this round. Returns false if the budget ran out. */
  infer(): boolean {
    const { history, slots, forbidsWriteConflicts } = this.#input
    const { writeStart, writeKey } = history.arrays
    for (let reader = 0; reader < history.transactions; reader++) {
      if (!this.#goesOn()) return false
      for (let at = slots.slotStart[reader]!; at < slots.slotStart[reader + 1]!; at++) {
        this.#steps += this.#inferFromRead(reader, slots.slotKey[at]!, slots.slotWriter[at]!)
      }
      if (!forbidsWriteConflicts) continue
      for (let at = writeStart[reader]!; at < writeStart[reader + 1]!; at++) {
        this.#steps += this.#inferFromWrite(reader, writeKey[at]!)
      }
    }
    return this.#goesOn(true)
  }

  #before(one: number, other: number): boolean {
    const { chainOf, chainStart } = this.#graph
    const chain = chainOf[one]!
    return this.#clocks[other * this.#width + chain]! > one - chainStart[chain]!
  }

  #add(from: number, to: number, rule: number, third: number, key: number): void {
    assert(from !== to, 'no node comes before itself')
    if (!this.#before(from, to) && this.#known.add(from, to)) this.#edges.add(from, to, rule, third, key)
  }

  #inferFromRead(reader: number, key: number, writer: number): number {
    const { history, nodes, byKey } = this.#input
    const { sessionStart } = history.arrays
    const scale = nodes.split ? 2 : 1
    const readNode = nodes.read(reader)
    const isInitial = writer === history.initial
    const writeNode = isInitial ? -1 : nodes.write(writer)
    const groupEnd = byKey.groupStart[key + 1]!
    for (let group = byKey.groupStart[key]!; group < groupEnd; group++) {
      const session = byKey.groupSession[group]!
      const start = byKey.writerStart[group]!
      const end = byKey.writerStart[group + 1]!
      const first = sessionStart[session]!
      // Use the reader's vector clock to find which of this session's transactions must have committed before the read.
      // They are the ones with an id less than `committed`.
      const committed = first + Math.floor(this.#clocks[readNode * this.#width + session]! / scale)
      const place = indexBelow(byKey.writers, start, end, committed, start)
      if (place > start) {
        const overwriter = byKey.writers[place - 1]!
        if (overwriter !== writer && overwriter !== reader) {
          if (isInitial) this.staleInitialRead ??= { reader, key, overwriter }
          else this.#add(nodes.write(overwriter), writeNode, OVERWRITTEN, reader, key)
        }
      }
      const later = this.#firstAfter(writeNode, start, end)
      if (later < end) {
        const overwriter = byKey.writers[later]!
        if (overwriter !== reader) this.#add(readNode, nodes.write(overwriter), READ_BEFORE, writer, key)
      }
    }
    return groupEnd - byKey.groupStart[key]! + 1
  }

  /**
   * Returns the index of the first writer that must commit after `node`, by binary search in `byKey.writers` from
   * `start` to `end`. That range belongs to one session. A `node` of -1 is the initial state, which precedes every
   * writer.
   */
  #firstAfter(node: number, start: number, end: number): number {
    if (node === -1) return start
    const { byKey, nodes } = this.#input
    let low = start
    let high = end
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#before(node, nodes.write(byKey.writers[middle]!))) high = middle
      else low = middle + 1
    }
    return low
  }

  #inferFromWrite(writer: number, key: number): number {
    const { history, nodes, byKey } = this.#input
    const { sessionStart } = history.arrays
    const writeNode = nodes.write(writer)
    const groupEnd = byKey.groupStart[key + 1]!
    for (let group = byKey.groupStart[key]!; group < groupEnd; group++) {
      const session = byKey.groupSession[group]!
      const start = byKey.writerStart[group]!
      // This session's transactions numbered below `begun` took their snapshot before `writer` commits. Each
      // transaction has two nodes, snapshot and commit, so round up to include one that has begun but not committed.
      const begun = sessionStart[session]! + Math.ceil(this.#clocks[writeNode * this.#width + session]! / 2)
      let place = indexBelow(byKey.writers, start, byKey.writerStart[group + 1]!, begun, start)
      if (place > start && byKey.writers[place - 1] === writer) place--
      if (place === start) continue
      const other = byKey.writers[place - 1]!
      this.#add(nodes.write(other), nodes.read(writer), WRITE_CONFLICT, writer, key)
    }
    return groupEnd - byKey.groupStart[key]! + 1
  }
}
