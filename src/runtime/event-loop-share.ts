import type { Runtime } from './runtime.ts'

/** Lets a loop that never waits for I/O give way to the timers and sockets of its process. */
export interface EventLoopShare {
  /**
   * If the current iteration of the event loop has used its time, queues `resume` for a later one and returns true.
   * Call it before each unit of work, also after `resume`. The simulator lacks it, because its time does not pass
   * while code runs.
   */
  readonly deferIfBusy?: (resume: () => void) => boolean
  /**
   * A clock and timers that measure the lag of the event loop. In Node they ignore an application's fake timers, and do not
   * keep the process alive. In virtual time they stand still while the process is idle, so use only differences of this clock.
   */
  readonly lagProbe?: { readonly clock: { monotonicMs(): number }; readonly timer: Runtime['timer'] }
}

export type LagProbe = NonNullable<EventLoopShare['lagProbe']>
