import type { LeadershipView } from '../../../protocols/core.ts'

/**
 * Measures the total time for which the cluster has no effective leader. A leader is effective if it is running, and a
 * majority of all nodes are running and have not moved to a later term.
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
