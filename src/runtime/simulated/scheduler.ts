import type { SimulationEvent } from './event-queue.ts'
import type { FaultPlan } from './faults.ts'
import type { Incarnation } from './incarnation.ts'
import type { EventKind } from './trace.ts'

/**
 * The interface through which simulated clocks, disks and the network read virtual time, schedule events and write to
 * the trace. `Simulation` implements it.
 */
export interface Scheduler {
  readonly nowUs: number
  /** The faults that may be injected now. */
  readonly faults: FaultPlan
  /**
   * Runs `run` after the delay. The event is dropped if its process has crashed by then, and deferred while the process
   * is paused.
   */
  schedule(
    kind: EventKind,
    incarnation: Incarnation | undefined,
    delayUs: number,
    run: () => void,
  ): SimulationEvent
  /** Queues an event that was deferred while its process was paused, to run at the current time. */
  reschedule(event: SimulationEvent): void
  cancel(event: SimulationEvent): void
  /** Adds an event to the trace. */
  record(kind: EventKind, process: number, detail?: unknown, sizeBytes?: number): void
}
