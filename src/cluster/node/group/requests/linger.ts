import { mark } from '../../../../foundation/marks.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'

/**
 * Briefly delays clients' commands so that the leader proposes them in batches, like Kafka's `linger.ms`. Batching
 * saves network messages and disk syncs.
 *
 * The waiting commands are proposed as soon as they are at least as many as the commands in flight, so a light load is
 * not delayed. They are also proposed once `lingerMs` has passed since the previous batch, so a slow network does not
 * hold them back.
 */
export class Linger {
  readonly #runtime: Runtime
  readonly #lingerMs: number
  readonly #wake: () => void
  #untilMs = 0
  #timer: Timer | undefined

  constructor(runtime: Runtime, lingerMs: number, wake: () => void) {
    this.#runtime = runtime
    this.#lingerMs = lingerMs
    this.#wake = wake
  }

  /** Records that a batch was proposed. */
  proposed(nowMs: number): void {
    this.#untilMs = nowMs + this.#lingerMs
  }

  /**
   * Whether to keep delaying the waiting commands to form a larger batch. If so, a timer calls `wake` no later than the
   * end of the delay.
   */
  holds(waiting: number, inFlight: number): boolean {
    if (waiting >= inFlight) return false
    const leftMs = this.#untilMs - this.#runtime.clock.monotonicMs()
    if (leftMs <= 0) return false
    mark('node/commands-lingered')
    this.#timer ??= this.#runtime.timer(leftMs, () => {
      this.#timer = undefined
      this.#wake()
    })
    return true
  }

  close(): void {
    this.#timer?.cancel()
  }
}
