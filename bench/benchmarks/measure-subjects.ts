import type { Work } from '../contenders/coordinator.ts'
import type { CoordinationLoad, RateResult } from '../load/load.ts'
import type { LoadGenerator } from '../load/load-generator.ts'
import { formatNumber } from '../report/table.ts'
import type { Settings } from './benchmark.ts'
import type { MeasuredCalls } from './calls-table.ts'
import { firstLoad } from './first-load.ts'
import { LENGTHS, medians } from './rates.ts'

const WARM_UP_MS_MAX = 1_000
const WARM_UP_WINDOW_MS = 5_000

export interface Subject {
  readonly name: string
  readonly does: readonly Work[]
  readonly generator: LoadGenerator
  /** Omits the first load, for a subject whose cases all have `warmUpCalls`. */
  readonly skipsFirstLoad?: boolean
}

export interface Case extends Pick<CoordinationLoad, 'work' | 'inFlight' | 'isContended'> {
  readonly name: string
  /** Warm-up calls for each store. V8 optimizes a function after thousands of calls, which takes long with one in flight. */
  readonly warmUpCalls?: number
}

export type MeasuredCase = Case & MeasuredCalls & { readonly ratesByRound: readonly number[] }

/**
 * Runs each case on each store that supports it, alternating, for several rounds. The cases of an inner list also
 * alternate.
 */
export async function measureSubjects(
  subjects: readonly Subject[],
  cases: readonly (Case | readonly Case[])[],
  settings: Settings,
): Promise<MeasuredCase[]> {
  const length = LENGTHS[settings.mode]
  const measureMs = (settings.seconds ?? length.seconds) * 1_000
  const warmUpMs = Math.min(WARM_UP_MS_MAX, measureMs / 3)
  for (const { generator, does, skipsFirstLoad } of subjects)
    if (!skipsFirstLoad) await firstLoad(generator, does, settings.warmUpSeconds)
  const found: MeasuredCase[] = []
  for (const together of cases) {
    const turns = [together].flat().flatMap(({ name, warmUpCalls = 0, ...load }) =>
      subjects
        .filter(({ does }) => does.includes(load.work))
        .map(({ name: store, generator }) => ({
          name,
          warmUpCalls,
          load,
          store,
          generator,
          results: [] as RateResult[],
        })),
    )
    for (const { name, warmUpCalls, load, store, generator } of settings.mode === 'quick' ? [] : turns) {
      for (let calls = 0; calls < warmUpCalls;) {
        const result = await generator.coordinate({ ...load, warmUpMs: 0, measureMs: WARM_UP_WINDOW_MS })
        settings.progress(
          `${name} × ${load.inFlight}, warming up, ${store}: ${formatNumber(result.perSecond)}/s`,
        )
        calls += result.count
      }
    }
    for (let round = 1; round <= (settings.rounds ?? length.rounds); round++) {
      for (const { name, load, store, generator, results } of turns) {
        const result = await generator.coordinate({ ...load, warmUpMs, measureMs })
        results.push(result)
        settings.progress(
          `${name} × ${load.inFlight}, round ${round}, ${store}: ${formatNumber(result.perSecond)}/s, p99 ${formatNumber(result.p99Ms)} ms`,
        )
      }
    }
    for (const { name, load, store, results } of turns) {
      const ratesByRound = results.map(({ perSecond }) => perSecond)
      found.push({ name, ...load, store, result: medians(results), ratesByRound })
    }
  }
  return found
}
