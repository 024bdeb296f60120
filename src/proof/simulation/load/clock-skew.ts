import type { Scenario } from '../scenario.ts'

type Clocks = Scenario['faults']['clock']

/** One seed in this many keeps its clock faults, however large they are. */
const UNBOUNDED_EVERY = 4

/** Limits the clock faults of most seeds, so that no two wall clocks differ by more than `skewMs`, if that is given. */
export function withClockSkew(scenario: Scenario, seed: number, skewMs: number | undefined): Scenario {
  if (skewMs === undefined || seed % UNBOUNDED_EVERY === 0) return scenario
  const { faults } = scenario
  const offsetMsMax = Math.min(faults.clock.offsetMsMax, offsetBound(skewMs))
  return {
    ...scenario,
    faults: { ...faults, clock: { ...faults.clock, offsetMsMax, driftPpmMax: 0, jumpEveryMs: 0 } },
  }
}

/** Whether no two wall clocks ever differ by more than `skewMs`. */
export const isWithin = ({ offsetMsMax, driftPpmMax, jumpEveryMs }: Clocks, skewMs: number): boolean =>
  offsetMsMax <= offsetBound(skewMs) && driftPpmMax === 0 && jumpEveryMs === 0

/** Two clocks can be off in opposite directions, and a fifth of the skew is left for rounding. */
const offsetBound = (skewMs: number): number => 0.4 * skewMs
