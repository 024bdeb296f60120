import { mark } from '../../../../foundation/marks.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'

/**
 * Batches the commands of many clients. They arrive one by one, and each would otherwise get its own messages and
 * syncs. A command waits only while more commands are in flight than are waiting, and for at most `lingerMs` after the
 * previous batch. So one or two callers never wait, and a long round trip still has many batches in flight.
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
