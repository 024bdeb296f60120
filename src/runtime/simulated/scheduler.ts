import type { SimulationEvent } from './event-queue.ts'
import type { FaultPlan } from './faults.ts'
import type { Incarnation } from './incarnation.ts'
import type { EventKind } from './trace.ts'

/** Virtual time, the event queue and the trace, as the clocks, disks and network of a `Simulation` use them. */
export interface Scheduler {
  readonly nowUs: number
  /** The faults that may be injected now. */
  readonly faults: FaultPlan
  /** Runs `run` after the delay. The event is dropped if the incarnation has crashed by then, and deferred while it is paused. */
  schedule(
    kind: EventKind,
    incarnation: Incarnation | undefined,
    delayUs: number,
    run: () => void,
  ): SimulationEvent
  /** Queues a deferred event again, for the current time. */
  reschedule(event: SimulationEvent): void
  cancel(event: SimulationEvent): void
  /** Adds an event to the trace. */
  record(kind: EventKind, process: number, detail?: unknown, sizeBytes?: number): void
}
