import { SeededRandom } from '../../runtime/seeded-random.ts'
import type { ServiceFault } from './fault-rows.ts'

/** How long calls to a service are measured without a fault: before the first fault, and after each recovery. */
export const CALM_MS = 1_000

export interface ChaosPlan {
  readonly services: readonly string[]
  /**
   * The time between chances to inject a fault. Each time, a fault is injected with the given `probability`. After a
   * fault, the next interval starts only once the service has recovered.
   */
  readonly intervalMs: number
  /** The probability of injecting a fault each time `intervalMs` has passed. */
  readonly probability: number
  readonly faults: readonly ServiceFault[]
  readonly forMs: number
  /** Injects the first fault immediately, regardless of `probability`. */
  readonly now: boolean
  readonly seed: number
  /** A shell command that checks the data after each fault. */
  readonly check?: string | undefined
}

export interface PlannedFault {
  /** When to inject the fault: the time since the start of the run, not counting the time that earlier faults took. */
  readonly afterMs: number
  readonly fault: ServiceFault
  /**
   * A random number in [0, 1) that selects the target process: multiplied by the number of processes, it gives an
   * index.
   */
  readonly place: number
}

/** The faults of a run. They depend only on the plan, so the same seed gives the same sequence. */
export function* plannedFaults(plan: ChaosPlan): Generator<PlannedFault> {
  const { intervalMs, forMs, probability, faults } = plan
  const random = new SeededRandom(plan.seed)
  for (let afterMs = plan.now ? 0 : intervalMs; afterMs <= forMs; afterMs += intervalMs) {
    if (afterMs > 0 && random.next() >= probability) continue
    yield { afterMs, fault: faults[random.integer(0, faults.length - 1)]!, place: random.next() }
  }
}

/** How many faults fit into the run if every service recovers at once. */
export function expectedFaults(plan: ChaosPlan): number {
  let count = 0
  let faultsMs = 0
  for (const { afterMs, fault } of plannedFaults(plan)) {
    if (afterMs + faultsMs > plan.forMs) break
    faultsMs += CALM_MS + (fault.kind === 'kill' ? 0 : fault.forMs)
    count++
  }
  return count
}
