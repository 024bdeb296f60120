/** Lets a loop that never waits for I/O give way to the timers and sockets of its process. */
export interface EventLoopShare {
  /**
   * If the current iteration of the event loop has used its time, queues `resume` for a later one and returns true.
   * Call it before each unit of work, also after `resume`. The simulator lacks it, because its time does not pass
   * while code runs.
   */
  readonly deferIfBusy?: (resume: () => void) => boolean
}
