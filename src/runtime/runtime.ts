import type { Clock } from './clock.ts'
import type { Disk } from './disk.ts'
import type { Network } from './network.ts'
import type { Random } from './random.ts'

/**
 * The only interface to the outside world. All code between the ports and the protocols does its I/O through a
 * `Runtime`, so it runs unchanged on Node and in the simulator.
 *
 * Each incarnation of a simulated process gets its own `Runtime`. After a crash, its timers never fire, its calls do
 * nothing and its callbacks are never invoked.
 */
export interface Runtime {
  readonly clock: Clock
  readonly random: Random
  readonly network: Network
  readonly disk: Disk
  /** Calls `fire` once, no earlier than `delayMs` from now. */
  timer(delayMs: number, fire: () => void): Timer
  /**
   * Calls `run` after everything that has already arrived is handled. Use it to batch a burst of messages into one
   * write and one frame. With `isQuiet`, the caller expects no burst, and `run` may be called right after the current
   * message.
   */
  soon(run: () => void, isQuiet?: boolean): void
  /** Stops the process, because its memory may no longer match the disk (after a failed sync). */
  abort(reason: Error): never
}

export interface Timer {
  /** Does nothing if the timer has already fired. */
  cancel(): void
}
