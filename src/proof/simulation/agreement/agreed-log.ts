import type { NodeId } from '../../../foundation/ids.ts'

export interface DecidedEntry {
  readonly node: NodeId
  readonly value: string
  readonly atMs: number
}

export interface LogDisagreement {
  readonly place: number
  readonly first: DecidedEntry
  readonly second: DecidedEntry
}

/**
 * The decisions that the nodes of a simulation report. All nodes must report the same value at each log
 * position, across restarts, and only values that a client proposed.
 */
export class AgreedLog {
  readonly #places: DecidedEntry[] = []
  readonly #proposed: ReadonlySet<string>
  readonly #next = new Map<NodeId, number>()
  readonly #decidedAtMs = new Map<string, number>()
  #disagreement: LogDisagreement | undefined

  /**
   * `proposed` holds the values that clients proposed, and the no-op value that fills gaps in the log. The caller may
   * add to the set later.
   */
  constructor(proposed: ReadonlySet<string>) {
    this.#proposed = proposed
  }

  get disagreement(): LogDisagreement | undefined {
    return this.#disagreement
  }

  /** Records that the node restarted, after which it reports its decided log entries from position 0 again. */
  restarted(node: NodeId): void {
    this.#next.set(node, 0)
  }

  tell(place: number, told: DecidedEntry): void {
    const { node, value, atMs } = told
    if (place !== this.#next.get(node))
      throw new Error(`node ${node} skipped a log slot before slot ${place}`)
    this.#next.set(node, place + 1)
    if (!this.#proposed.has(value)) throw new Error(`node ${node} decided ${value}, which was never proposed`)
    const first = this.#places[place]
    if (first === undefined) this.#places[place] = told
    else if (first.value !== value) this.#disagreement ??= { place, first, second: told }
    if (!this.#decidedAtMs.has(value)) this.#decidedAtMs.set(value, atMs)
  }

  decidedAtMs(value: string): number | undefined {
    return this.#decidedAtMs.get(value)
  }

  /** Whether this node has reported every decision that any node has. */
  isComplete(node: NodeId): boolean {
    return this.#next.get(node) === this.#places.length
  }
}
