import type { LeadershipView } from '../../../protocols/core.ts'

/**
 * Measures the time without a leader, in which no running leader has a majority of running nodes that have
 * not moved to a later term.
 */
export class LeaderWatch {
  readonly #nodes: number
  #atMs: number
  #hasLeader = true
  #withoutMs = 0

  constructor(nodes: number, fromMs: number) {
    this.#nodes = nodes
    this.#atMs = fromMs
  }

  get withoutMs(): number {
    return this.#withoutMs
  }

  /** Records the current leaders. Called after every event. */
  see(nowMs: number, running: readonly LeadershipView[]): void {
    if (!this.#hasLeader) this.#withoutMs += Math.max(0, nowMs - this.#atMs)
    this.#atMs = Math.max(this.#atMs, nowMs)
    this.#hasLeader = running.some(
      ({ isLeader, term }) =>
        isLeader && running.filter((other) => other.term <= term).length > this.#nodes / 2,
    )
  }
}
