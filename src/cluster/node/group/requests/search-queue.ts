import type { Runtime } from '../../../../runtime/runtime.ts'

export const WAITING_SLICES_MAX = 512

/**
 * Runs the slices of all searches on a node, one in each event-loop iteration. Heartbeats and other requests therefore
 * wait for at most one slice, however many partitions and clients are searching.
 */
export class SearchQueue {
  readonly #runtime: Pick<Runtime, 'soon'>
  readonly #waiting: (() => void)[] = []

  constructor(runtime: Pick<Runtime, 'soon'>) {
    this.#runtime = runtime
  }

  /** Returns false if the queue is full. */
  offer(slice: () => void): boolean {
    if (this.#waiting.length >= WAITING_SLICES_MAX) return false
    if (this.#waiting.push(slice) === 1) this.#runSoon()
    return true
  }

  #runSoon(): void {
    this.#runtime.soon(() => {
      const slice = this.#waiting.shift()!
      if (this.#waiting.length > 0) this.#runSoon()
      slice()
    })
  }
}
