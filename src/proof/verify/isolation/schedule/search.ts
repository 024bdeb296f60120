// Long because it is one backtracking search, whose choices, lookahead and undo share the same arrays.

import type { ChainGraph } from '../graph/chain-graph.ts'
import { READS_FROM } from '../graph/chain-graph.ts'
import type { Nodes } from '../graph/inferred-edges.ts'
import { IntList } from '../history/int-list.ts'
import type { IsolationHistory } from '../history/isolation-history.ts'
import { hashPair } from '../history/pair-table.ts'
import { FrontierSet } from './frontier-set.ts'
import type { ReadSlots } from './read-slots.ts'

export interface SearchInput {
  readonly history: IsolationHistory
  readonly nodes: Nodes
  readonly slots: ReadSlots
  /** The known precedence constraints between nodes, including any that `saturate` inferred. */
  readonly graph: ChainGraph
  /** Per node: its priority among the available choices, lowest first. */
  readonly rank: Int32Array
  readonly forbidsWriteConflicts: boolean
  readonly memoryBytesMax: number
  /** Called periodically with the number of steps done. Returning true stops the search. */
  readonly spend: (steps: number) => boolean
}

export type SearchResult = SearchEnd & { readonly memoryBytes: number }

type SearchEnd =
  | { readonly kind: 'found'; readonly order: Int32Array }
  /** No valid order exists. `frontier` counts each session's nodes in the longest partial order that was found. */
  | { readonly kind: 'none'; readonly frontier: Int32Array; readonly tried: number }
  | { readonly kind: 'spent'; readonly what: 'memory' | 'steps' }

const STEPS_BETWEEN_LOOKS = 1 << 13
/**
 * The initial number of dead ends without progress that makes the search backtrack over many choices at once, instead
 * of one. It is also roughly the number of choices that are undone.
 */
const DEAD_ENDS_MAX = 32
/**
 * The initial and maximum number of nodes that the lookahead for dead ends (`#isDoomed`) visits. A limit is safe,
 * because the search itself later finds any dead end that the lookahead misses.
 */
const WALK_MIN = 1 << 6
const WALK_MAX = 1 << 12

/**
 * Searches for a total order of the transactions' snapshots and commits in which each read returns the last preceding
 * write (Biswas and Enea 2019, section 5). It extends the order with the next node of one session at a time. A version
 * with remaining readers is never overwritten, so whether the order can be completed depends only on how far each
 * session has advanced (the frontier). Each frontier is therefore tried once.
 */
export function searchOrder(input: SearchInput): SearchResult {
  return new Search(input).run()
}

class Search {
  readonly #input: SearchInput
  readonly #chains: number
  /** For each session, how many of its nodes are in the order built so far. */
  readonly #frontier: Int32Array
  /**
   * For each key, the transaction that last wrote it in the order built so far. `#pending` counts the transactions that
   * have yet to read that write.
   */
  readonly #newest: Int32Array
  readonly #pending: Int32Array
  /** For each key, the id of its newest version in the order built so far. `ReadSlots` assigns the ids. */
  readonly #version: Int32Array
  /** For each key, the uncommitted transaction that holds its write lock; -1 if there is none. */
  readonly #lockedBy: Int32Array
  /** For each key, the number of its writers that are not yet in the order. */
  readonly #writersLeft: Int32Array
  readonly #rank: Int32Array
  readonly #trail: Int32Array
  #placed = 0
  /** An undo log: for each write in the order so far, the version that it overwrote and that version's writer. */
  readonly #overwritten = new IntList()
  readonly #failed: FrontierSet
  /** For each graph node, the number of the last lookahead traversal that visited it. */
  readonly #visited: Int32Array
  #walk = 0
  readonly #found = new IntList()
  /**
   * For each key, the version written by the transaction that the lookahead (`#isDoomed`) is testing; -1 if that
   * transaction does not write the key.
   */
  readonly #supposed: Int32Array
  #best = -1
  #bestFrontier: Int32Array
  #steps = 0
  #looked = 0
  #isSpent = false
  #nextChain = 0
  #deadEnds = 0
  #deadEndsMax = DEAD_ENDS_MAX
  /** The current lookahead limit. It grows when the search meets many dead ends. */
  #walkMax = WALK_MIN
  /** A counter that varies the order in which choices are tried. */
  #turn = 0

  constructor(input: SearchInput) {
    const { history, nodes, slots } = input
    this.#input = input
    this.#chains = history.sessions
    this.#frontier = new Int32Array(this.#chains)
    this.#bestFrontier = this.#frontier.slice()
    this.#newest = new Int32Array(history.keys).fill(history.initial)
    this.#version = new Int32Array(history.keys).map((_, key) => history.arrays.writeKey.length + key)
    this.#pending = slots.readers.slice(history.arrays.writeKey.length)
    this.#lockedBy = new Int32Array(history.keys).fill(-1)
    this.#writersLeft = slots.writersOfKey.slice()
    this.#rank = input.rank
    this.#trail = new Int32Array(nodes.count)
    this.#failed = new FrontierSet(this.#chains)
    this.#visited = new Int32Array(nodes.count)
    this.#supposed = new Int32Array(history.keys).fill(-1)
  }

  run(): SearchResult {
    // The backtracking stack has one frame per choice point. A frame's untried candidates begin at `choices[start]`,
    // with the best one last. Its `trail` is the number of nodes that were in the order before the choice.
    const choices = new IntList()
    const frames: { start: number; trail: number }[] = []
    for (;;) {
      this.#placeWhatIsSafe()
      if (this.#placed === this.#trail.length) return this.#end({ kind: 'found', order: this.#trail })
      if (this.#isOver()) return this.#end({ kind: 'spent', what: 'steps' })
      if (this.#failed.memoryBytes > this.#input.memoryBytesMax) {
        return this.#end({ kind: 'spent', what: 'memory' })
      }
      const start = choices.length
      if (!this.#failed.has(this.#frontier)) this.#collectChoices(choices)
      frames.push({ start, trail: this.#placed })
      if (!this.#chooseNext(frames, choices)) {
        return this.#end({ kind: 'none', frontier: this.#bestFrontier, tried: this.#failed.size })
      }
    }
  }

  #isOver(): boolean {
    if (!this.#isSpent && this.#steps - this.#looked > STEPS_BETWEEN_LOOKS) {
      this.#isSpent = this.#input.spend(this.#steps - this.#looked)
      this.#looked = this.#steps
    }
    return this.#isSpent
  }

  /** Backtracks to the last frame with an untried node, and appends it to the order. Returns false if none has one. */
  #chooseNext(frames: { start: number; trail: number }[], choices: IntList): boolean {
    for (let frame = frames.at(-1); frame !== undefined; frame = frames.at(-1)) {
      if (this.#placed > frame.trail) this.#keepBest()
      while (this.#placed > frame.trail) this.#undo()
      while (choices.length > frame.start) {
        const node = choices.items[--choices.length]!
        if (!this.#isOver() && this.#isDoomed(node)) continue
        this.#place(node)
        return true
      }
      this.#keepBest()
      this.#failed.add(this.#frontier)
      frames.pop()
      if (++this.#deadEnds >= this.#deadEndsMax) this.#leave(frames, choices)
    }
    return false
  }

  /**
   * Escapes a series of dead ends by undoing many choices at once and retrying them in a different order. Each call
   * undoes twice as many as the previous call. Dead ends stay memoized, so no work is lost and the search still
   * terminates.
   */
  #leave(frames: { start: number; trail: number }[], choices: IntList): void {
    const kept = Math.max(0, frames.length - this.#deadEndsMax)
    const frame = frames[kept]
    this.#deadEnds = 0
    this.#deadEndsMax *= 2
    this.#walkMax = Math.min(WALK_MAX, this.#walkMax * 4)
    if (frame === undefined) return
    while (this.#placed > frame.trail) this.#undo()
    frames.length = kept + 1
    choices.length = frame.start
    this.#turn++
    this.#collectChoices(choices)
  }

  #end(end: SearchEnd): SearchResult {
    const { nodes, history } = this.#input
    return { ...end, memoryBytes: this.#failed.memoryBytes + 12 * nodes.count + 16 * history.keys }
  }

  #keepBest(): void {
    if (this.#placed <= this.#best) return
    this.#best = this.#placed
    this.#deadEnds = 0
    this.#deadEndsMax = DEAD_ENDS_MAX
    this.#walkMax = WALK_MIN
    this.#bestFrontier = this.#frontier.slice()
  }

  /** Appends to the order, without creating choice points, every node that can come next and rules out no solution. */
  #placeWhatIsSafe(): void {
    let idle = 0
    while (idle < this.#chains) {
      const chain = this.#nextChain
      const node = this.#head(chain)
      if (node >= 0 && this.#isEnabled(node) && this.#isSafe(node)) {
        this.#place(node)
        idle = 0
        continue
      }
      idle++
      this.#nextChain = chain + 1 === this.#chains ? 0 : chain + 1
    }
  }

  #head(chain: number): number {
    const { chainStart } = this.#input.nodes
    const node = chainStart[chain]! + this.#frontier[chain]!
    return node < chainStart[chain + 1]! ? node : -1
  }

  #collectChoices(choices: IntList): void {
    const start = choices.length
    for (let chain = 0; chain < this.#chains; chain++) {
      const node = this.#head(chain)
      if (node >= 0 && this.#isEnabled(node)) choices.push(node)
    }
    // Try commits first, because they release write locks that other transactions need. Then try snapshots whose commit
    // can follow immediately, which hold their locks only briefly.
    const count = this.#rank.length
    const rank = (node: number): number => {
      const place = this.#rank[node]! + (this.#turn === 0 ? 0 : hashPair(node, this.#turn) & 0xff)
      return this.#isWrite(node) ? place : this.#mayEnd(node + 1) ? place + count : place + 2 * count
    }
    choices.items.subarray(start, choices.length).sort((one, other) => rank(other) - rank(one))
  }

  #isRead(node: number): boolean {
    return !this.#input.nodes.split || (node & 1) === 0
  }

  #isWrite(node: number): boolean {
    return !this.#input.nodes.split || (node & 1) === 1
  }

  #isEnabled(node: number): boolean {
    this.#steps++
    if (!this.#hasPredecessors(node)) return false
    const { nodes, history, slots, forbidsWriteConflicts } = this.#input
    const transaction = nodes.transaction(node)
    const { writeStart, writeKey } = history.arrays
    if (this.#isRead(node)) {
      for (let at = slots.slotStart[transaction]!; at < slots.slotStart[transaction + 1]!; at++) {
        if (this.#newest[slots.slotKey[at]!] !== slots.slotWriter[at]) return false
      }
      if (forbidsWriteConflicts) {
        for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
          if (this.#lockedBy[writeKey[at]!] !== -1) return false
        }
      }
    }
    return !this.#isWrite(node) || this.#leavesNoReader(transaction, !nodes.split)
  }

  /** Whether the commit `node` could be appended to the order directly after its transaction's snapshot. */
  #mayEnd(node: number): boolean {
    return this.#hasPredecessors(node) && this.#leavesNoReader(this.#input.nodes.transaction(node), true)
  }

  #hasPredecessors(node: number): boolean {
    const { graph } = this.#input
    for (let at = graph.predecessorStart[node]!; at < graph.predecessorStart[node + 1]!; at++) {
      if (graph.label[at] === READS_FROM) continue
      const from = graph.predecessor[at]!
      const chain = graph.chainOf[from]!
      if (this.#frontier[chain]! <= from - graph.chainStart[chain]!) return false
    }
    return true
  }

  /**
   * Whether `transaction` can commit now without overwriting a version that some transaction has yet to read. With
   * `butItself`, its own reads do not count.
   */
  #leavesNoReader(transaction: number, butItself: boolean): boolean {
    const { writeStart, writeKey } = this.#input.history.arrays
    for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
      const key = writeKey[at]!
      const pending = this.#pending[key]!
      if (pending > 1) return false
      if (pending === 1 && !(butItself && this.#reads(transaction, key))) return false
    }
    return true
  }

  #reads(transaction: number, key: number): boolean {
    const { slotStart, slotKey } = this.#input.slots
    for (let at = slotStart[transaction]!; at < slotStart[transaction + 1]!; at++) {
      if (slotKey[at] === key) return true
    }
    return false
  }

  /** Whether appending `node` now is safe: if any valid order of the remaining nodes exists, one starts with it. */
  #isSafe(node: number): boolean {
    const { nodes, history, slots, forbidsWriteConflicts } = this.#input
    const { writeStart, writeKey } = history.arrays
    const transaction = nodes.transaction(node)
    const start = writeStart[transaction]!
    const end = writeStart[transaction + 1]!
    const locks = forbidsWriteConflicts && this.#isRead(node)
    if (!locks && !this.#isWrite(node)) return true
    for (let at = start; at < end; at++) {
      // This is the key's only remaining writer, so it cannot block another writer.
      if (this.#writersLeft[writeKey[at]!] === 1) continue
      // A write blocks later writers of the key only through a write lock, or through readers that still need its
      // value. This write has neither.
      if (!locks && slots.readers[at] === 0) continue
      return false
    }
    return true
  }

  /**
   * Looks ahead to see whether appending `node` to the order now leads to a dead end. For a commit, that happens if
   * another transaction would have to overwrite one of the committed values before all readers of that value have read
   * it. For a snapshot, which takes its transaction's write locks, it happens if the transaction can commit only after
   * another transaction that needs one of those locks.
   */
  #isDoomed(node: number): boolean {
    const { nodes, history, slots, forbidsWriteConflicts } = this.#input
    const { writeStart, writeKey } = history.arrays
    const transaction = nodes.transaction(node)
    if (!this.#isWrite(node)) {
      if (!forbidsWriteConflicts) return false
      this.#startWalk()
      this.#visitBefore(node + 1)
      return this.#walkFinds(node, -1)
    }
    const [start, end] = [writeStart[transaction]!, writeStart[transaction + 1]!]
    for (let at = start; at < end; at++) this.#supposed[writeKey[at]!] = at
    let isDoomed = false
    for (let at = start; at < end && !isDoomed && !this.#isOver(); at++) {
      if (slots.readers[at] === 0 || this.#writersLeft[writeKey[at]!] === 1) continue
      this.#startWalk()
      this.#visitReaders(at)
      isDoomed = this.#walkFinds(node, writeKey[at]!)
    }
    for (let at = start; at < end; at++) this.#supposed[writeKey[at]!] = -1
    return isDoomed
  }

  #startWalk(): void {
    this.#walk++
    this.#found.length = 0
  }

  #visit(node: number): void {
    const chain = this.#input.graph.chainOf[node]!
    if (node - this.#input.nodes.chainStart[chain]! < this.#frontier[chain]!) return
    if (this.#visited[node] === this.#walk) return
    this.#visited[node] = this.#walk
    this.#found.push(node)
  }

  #visitReaders(version: number): void {
    const { slots, nodes } = this.#input
    for (let at = slots.readerStart[version]!; at < slots.readerStart[version + 1]!; at++) {
      this.#visit(nodes.read(slots.readerOf[at]!))
    }
  }

  /**
   * Adds to the lookahead's queue every node that must precede `node` and is not yet in the order. It acts as if the
   * writes of the transaction being tested (`#supposed`) had already committed.
   */
  #visitBefore(node: number): void {
    const { graph, nodes, history, forbidsWriteConflicts } = this.#input
    const { writeStart, writeKey } = history.arrays
    const transaction = nodes.transaction(node)
    if (node > nodes.chainStart[graph.chainOf[node]!]!) this.#visit(node - 1)
    for (let at = graph.predecessorStart[node]!; at < graph.predecessorStart[node + 1]!; at++) {
      this.#visit(graph.predecessor[at]!)
    }
    if (this.#isWrite(node)) {
      for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
        const key = writeKey[at]!
        if (this.#supposed[key] !== -1) this.#visitReaders(this.#supposed[key]!)
        else if (this.#pending[key]! > 0) this.#visitReaders(this.#version[key]!)
      }
    }
    if (forbidsWriteConflicts && this.#isRead(node)) {
      for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
        const holder = this.#lockedBy[writeKey[at]!]!
        if (holder !== -1 && holder !== transaction) this.#visit(nodes.write(holder))
      }
    }
  }

  /**
   * Runs the lookahead backwards from the queued nodes. Returns true if it reaches another transaction that writes
   * `key` or, if `key` is -1, any key that `node` would lock.
   */
  #walkFinds(node: number, key: number): boolean {
    const { nodes, history } = this.#input
    const { writeStart, writeKey } = history.arrays
    const transaction = nodes.transaction(node)
    // The queue begins with the readers of `key`, and `starts` counts them. A reader may overwrite the key itself
    // without a conflict, because it writes after it reads.
    const starts = key === -1 ? 0 : this.#found.length
    for (let at = 0; at < this.#found.length && at < this.#walkMax; at++) {
      this.#steps++
      const found = this.#found.items[at]!
      const other = nodes.transaction(found)
      if (other !== transaction) {
        if (key !== -1) {
          if (at >= starts && this.#isWrite(found) && history.writes(other, key)) return true
        } else if (this.#isRead(found)) {
          for (let own = writeStart[transaction]!; own < writeStart[transaction + 1]!; own++) {
            if (history.writes(other, writeKey[own]!)) return true
          }
        }
      }
      if (found !== node) this.#visitBefore(found)
    }
    return false
  }

  #place(node: number): void {
    const { nodes, history, slots, forbidsWriteConflicts } = this.#input
    const transaction = nodes.transaction(node)
    const { writeStart, writeKey } = history.arrays
    if (this.#isRead(node)) {
      for (let at = slots.slotStart[transaction]!; at < slots.slotStart[transaction + 1]!; at++) {
        this.#pending[slots.slotKey[at]!]!--
      }
      if (forbidsWriteConflicts) this.#lock(transaction, transaction)
    }
    if (this.#isWrite(node)) {
      for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
        const key = writeKey[at]!
        this.#overwritten.push(this.#newest[key]!)
        this.#overwritten.push(this.#version[key]!)
        this.#newest[key] = transaction
        this.#version[key] = at
        this.#pending[key] = slots.readers[at]!
        this.#writersLeft[key]!--
      }
      if (forbidsWriteConflicts) this.#lock(transaction, -1)
    }
    this.#frontier[this.#input.graph.chainOf[node]!]!++
    this.#trail[this.#placed++] = node
  }

  #undo(): void {
    const { nodes, history, slots, forbidsWriteConflicts } = this.#input
    const node = this.#trail[--this.#placed]!
    const transaction = nodes.transaction(node)
    const { writeStart, writeKey } = history.arrays
    this.#frontier[this.#input.graph.chainOf[node]!]!--
    if (this.#isWrite(node)) {
      for (let at = writeStart[transaction + 1]! - 1; at >= writeStart[transaction]!; at--) {
        const key = writeKey[at]!
        this.#version[key] = this.#overwritten.items[--this.#overwritten.length]!
        this.#newest[key] = this.#overwritten.items[--this.#overwritten.length]!
        // The search overwrites a version only after all its readers have read it, so the restored version has no
        // pending readers.
        this.#pending[key] = 0
        this.#writersLeft[key]!++
      }
      if (forbidsWriteConflicts) this.#lock(transaction, transaction)
    }
    if (this.#isRead(node)) {
      for (let at = slots.slotStart[transaction]!; at < slots.slotStart[transaction + 1]!; at++) {
        this.#pending[slots.slotKey[at]!]!++
      }
      if (forbidsWriteConflicts) this.#lock(transaction, -1)
    }
  }

  #lock(transaction: number, holder: number): void {
    const { writeStart, writeKey } = this.#input.history.arrays
    for (let at = writeStart[transaction]!; at < writeStart[transaction + 1]!; at++) {
      this.#lockedBy[writeKey[at]!] = holder
    }
  }
}
