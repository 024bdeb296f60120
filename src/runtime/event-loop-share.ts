import type { Runtime } from './runtime.ts'

/** A clock and timers that measure the lag of the event loop. Its times cannot be compared with those of another clock. */
export interface LagProbe {
  readonly clock: { monotonicMs(): number }
  readonly timer: Runtime['timer']
}

/** Lets a loop that never waits for I/O give way to the timers and sockets of its process. */
export interface EventLoopShare {
  /**
   * If the current iteration of the event loop has used its time, queues `resume` for a later one and returns true.
   * Call it before each unit of work, also after `resume`. The simulator lacks it, because its time does not pass
   * while code runs.
   */
  readonly deferIfBusy?: (resume: () => void) => boolean
  /**
   * In Node it ignores an application's fake timers, and does not keep the process alive. In virtual time it stands still
   * while the process is idle, so that the clock can skip that time.
   */
  readonly lagProbe?: LagProbe
}
