import type { Random } from '../../../runtime/random.ts'
import type { Cut, LinkDisturbance } from '../../chaos/nemesis/cluster-under-test.ts'

/** The delay that simulates a lost packet. It is about Linux's initial TCP retransmission timeout. */
const RETRANSMIT_MS = 200

/**
 * Models faulty links between nodes as TCP exposes them: bytes on a cut link wait, and lost packets cause
 * delay. Nothing arrives twice or out of order.
 *
 * ```ts
 * const links = new Links(random)
 * links.cut([{ from: '1', to: '2' }])
 * links.isCut('1', '2') // true
 * ```
 */
export class Links {
  readonly #random: Random
  readonly #listeners = new Set<() => void>()
  readonly #delays = new Map<string, number>()
  #cuts: ReadonlySet<string> = new Set()
  #disturbance: LinkDisturbance = {}

  constructor(random: Random) {
    this.#random = random
  }

  /** Cuts exactly these links, and restores any that were cut before. */
  cut(cuts: readonly Cut[]): void {
    this.#cuts = new Set(cuts.map(({ from, to }) => nameOf(from, to)))
    for (const changed of this.#listeners) changed()
  }

  disturb(disturbance: LinkDisturbance = {}): void {
    this.#disturbance = disturbance
  }

  /** Adds a fixed delay in this direction. 0 removes it. */
  delay({ from, to }: Cut, delayMs: number): void {
    this.#delays.set(nameOf(from, to), delayMs)
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.has(nameOf(from, to))
  }

  /** Returns the delay, which may be random, for one chunk of bytes sent from one node to another. */
  delayMs(from: string, to: string): number {
    const { nodes, lossProbability, reorderProbability, delayMs = 0 } = this.#disturbance
    const always = this.#delays.get(nameOf(from, to)) ?? 0
    if (nodes !== undefined && !nodes.includes(from)) return always
    if (lossProbability !== undefined) return always + this.#sometimes(lossProbability, RETRANSMIT_MS)
    // Simulate reordering as an occasional delay. TCP delivers bytes in order, so a reordered packet only holds up the
    // packets that overtook it.
    if (reorderProbability !== undefined) return always + this.#sometimes(reorderProbability, delayMs)
    return always + delayMs
  }

  /** Calls `changed` when cuts begin or end. Returns a function that unsubscribes. */
  onChange(changed: () => void): () => void {
    this.#listeners.add(changed)
    return () => this.#listeners.delete(changed)
  }

  #sometimes(probability: number, delayMs: number): number {
    return this.#random.next() < probability ? delayMs : 0
  }
}

const nameOf = (from: string, to: string): string => `${from}→${to}`
