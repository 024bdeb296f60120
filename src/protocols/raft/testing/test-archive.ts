import type { CatchUpEffect, CatchUpEvent } from '../catch-up-protocol.ts'
import type { Entry } from '../entry.ts'

/** The log files of a test node, from which it reads compacted entries. They do not survive a restart. */
export class TestArchive {
  readonly #reads: Extract<CatchUpEffect, { type: 'read-archive' }>[] = []
  #entries: readonly Entry[] = []
  #afterIndex = Number.POSITIVE_INFINITY

  get size(): number {
    return this.#entries.length
  }

  carryOut(effect: Exclude<CatchUpEffect, { type: 'await-window' }>): void {
    if (effect.type === 'read-archive') this.#reads.push(effect)
    else this.#afterIndex = effect.afterIndex ?? Number.POSITIVE_INFINITY
    this.#entries = this.#entries.filter(({ index }) => index > this.#afterIndex)
  }

  compacted(entries: readonly Entry[]): void {
    this.#entries = [...this.#entries, ...entries.filter(({ index }) => index > this.#afterIndex)]
  }

  /** Loses the oldest entries, as a host does when its disk fills up. */
  giveUp(count: number): void {
    this.#entries = this.#entries.slice(count)
  }

  /** Performs the oldest pending read, and returns the event for the core. */
  read(nowMs: number): CatchUpEvent | undefined {
    const read = this.#reads.shift()
    if (read === undefined) return undefined
    const { to, fromIndex } = read
    const at = this.#entries.findIndex(({ index }) => index === fromIndex)
    return {
      type: 'archive-read',
      nowMs,
      to,
      fromIndex,
      entries: at === -1 ? [] : this.#entries.slice(at, at + 3),
    }
  }
}
