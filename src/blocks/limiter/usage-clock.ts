import { text } from '../../foundation/bytes.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import type { Usage } from './sliding-window.ts'

const KEYS_MAX = 10_000

/**
 * The time by which a process judges a key's usage. If another process has written an entry that lies in this one's
 * future, this process adopts that clock for the key. Otherwise it would see the units return late by the difference.
 */
export class UsageClock {
  readonly #runtime: BlockRuntime
  /** For each key, a lower bound of how far the fastest clock is ahead. */
  readonly #aheadMs = new Map<string, number>()

  constructor(runtime: BlockRuntime) {
    this.#runtime = runtime
  }

  nowMs(key: Uint8Array, usage: Usage): number {
    const name = text(key)
    const wallMs = this.#runtime.clock.wallMs()
    const [lastMs] = usage.at(-1) ?? []
    // An entry's time is rounded up, so one millisecond is not evidence of a faster clock.
    const aheadMs = lastMs === undefined ? 0 : Math.max(this.#aheadMs.get(name) ?? 0, lastMs - 1 - wallMs)
    this.#aheadMs.delete(name)
    if (this.#aheadMs.size === KEYS_MAX) this.#aheadMs.clear()
    if (aheadMs > 0) this.#aheadMs.set(name, aheadMs)
    return wallMs + aheadMs
  }
}
