import type { Work } from '../contenders/coordinator.ts'
import type { LoadGenerator } from '../load/load-generator.ts'

/** Without a warm-up, the first measurement would pay for JIT compilation. */
const FIRST_LOAD_SECONDS = 10
const IN_FLIGHT = 64

/** Warms up a store before any measurement. The total duration is the same for any kind of load. */
export async function firstLoad(
  generator: LoadGenerator,
  works: readonly Work[],
  seconds = FIRST_LOAD_SECONDS,
): Promise<void> {
  const load = {
    inFlight: IN_FLIGHT,
    isContended: false,
    warmUpMs: (seconds * 1_000) / works.length,
    measureMs: 1,
  }
  for (const work of works) await generator.coordinate({ ...load, work })
}
