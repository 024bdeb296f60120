import { mark } from '../../../../foundation/marks.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'

/**
 * Briefly delays clients' commands so that they are proposed in batches. Otherwise commands that arrive one by one
 * would each need their own messages and disk syncs.
 *
 * A command waits only while more commands are in flight than are waiting, so one or two callers never wait. The wait
 * ends at most `lingerMs` after the previous batch, so many batches can still be in flight on a slow network.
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

  /** Whether the waiting commands should wait for more. If so, `wake` is called when their time is up, at the latest. */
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
