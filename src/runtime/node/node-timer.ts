import type { Indexed, IndexedSet } from '../../foundation/collections/indexed-set.ts'
import type { Timer } from '../runtime.ts'

/** The longest delay that `setTimeout` supports. It fires a longer one immediately, so longer waits are chained. */
const DELAY_MS_MAX = 2 ** 31 - 1

const isCancelled = (): void => {}

export class NodeTimer implements Timer, Indexed {
  setIndex = -1
  #fire: () => void
  readonly #all: IndexedSet<NodeTimer>
  readonly #dueMs: number
  #timeout: NodeJS.Timeout

  /** Starts the timer. It stays in the set `all` until it fires or is cancelled. */
  constructor(delayMs: number, fire: () => void, all: IndexedSet<NodeTimer>) {
    this.#fire = fire
    this.#all = all
    this.#dueMs = performance.now() + delayMs
    // Clamp the delay to 0: callers pass the time left until a deadline, and Node warns if that is negative.
    // Round it up, because Node would round it down, and wake the process twice.
    this.#timeout = setTimeout(
      NodeTimer.#expire,
      Math.min(Math.max(0, Math.ceil(delayMs)), DELAY_MS_MAX),
      this,
    )
    all.add(this)
  }

  cancel(): void {
    if (!this.#all.delete(this)) return
    clearTimeout(this.#timeout)
    // Drop the callback so that it can be garbage-collected. Node may keep a cleared timeout, which references this
    // object, for a long time.
    this.#fire = isCancelled
  }

  static #expire(timer: NodeTimer): void {
    // Node rounds its own clock down, so a timeout may fire up to a millisecond early. If so, wait for the rest.
    const leftMs = timer.#dueMs - performance.now()
    if (leftMs > 0) {
      timer.#timeout = setTimeout(NodeTimer.#expire, Math.min(leftMs, DELAY_MS_MAX), timer)
      return
    }
    timer.#all.delete(timer)
    timer.#fire()
  }
}
