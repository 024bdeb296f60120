import type { Clock } from './clock.ts'
import type { Disk } from './disk.ts'
import type { Network } from './network.ts'
import type { Random } from './random.ts'

/**
 * The interface to the outside world: clock, timers, random numbers, network and disk. Protocol and storage code does
 * all its I/O through a `Runtime`, so it runs unchanged on Node and in the simulator.
 *
 * A simulated process gets a new `Runtime` each time it starts. After a crash, its timers never fire, its calls do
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
   * Calls `run` after all input that has already arrived is handled. Use it to batch a burst of messages into one write
   * and one frame. Pass `isQuiet` if no burst is expected: `run` may then be called right after the current message.
   */
  soon(run: () => void, isQuiet?: boolean): void
  /** Terminates the process. Call it when in-memory state may no longer match the disk, as after a failed sync. */
  abort(reason: Error): never
}

export interface Timer {
  /** Does nothing if the timer has already fired. */
  cancel(): void
}
