import type { Work } from '../contenders/coordinator.ts'
import type { CoordinationLoad, RateResult } from '../load/load.ts'
import type { LoadGenerator } from '../load/load-generator.ts'
import { untilSteady } from '../load/until-steady.ts'
import { formatNumber } from '../report/table.ts'
import type { Settings } from './benchmark.ts'
import type { MeasuredCalls } from './calls-table.ts'
import { firstLoad } from './first-load.ts'
import { LENGTHS, medians } from './rates.ts'

const WARM_UP_MS = 1_000
const STEADY_WINDOW_MS = 5_000

export interface Subject {
  readonly name: string
  readonly does: readonly Work[]
  readonly generator: LoadGenerator
}

export interface Case extends Pick<CoordinationLoad, 'work' | 'inFlight' | 'isContended'> {
  readonly name: string
  /** With one call in flight, the code of each turn needs far longer to be compiled: each store is loaded until its rate stops rising. */
  readonly warmsUpSlowly?: boolean
}

export type MeasuredCase = Case & MeasuredCalls

/** Each case on each store that can do it, in turn, for several rounds. */
export async function measureSubjects(
  subjects: readonly Subject[],
  cases: readonly Case[],
  settings: Settings,
): Promise<MeasuredCase[]> {
  const length = LENGTHS[settings.mode]
  const measureMs = (settings.seconds ?? length.seconds) * 1_000
  for (const { generator, does } of subjects) await firstLoad(generator, does)
  const found: MeasuredCase[] = []
  for (const { name, warmsUpSlowly, ...load } of cases) {
    const able = subjects.filter(({ does }) => does.includes(load.work))
    for (const { name: store, generator } of warmsUpSlowly && settings.mode !== 'quick' ? able : []) {
      await untilSteady(async () => {
        const { perSecond } = await generator.coordinate({
          ...load,
          warmUpMs: 0,
          measureMs: STEADY_WINDOW_MS,
        })
        settings.progress(`${name} × ${load.inFlight}, warming up, ${store}: ${formatNumber(perSecond)}/s`)
        return perSecond
      })
    }
    const collected = new Map<string, RateResult[]>(able.map((subject) => [subject.name, []]))
    for (let round = 1; round <= (settings.rounds ?? length.rounds); round++) {
      for (const { name: store, generator } of able) {
        const result = await generator.coordinate({ ...load, warmUpMs: WARM_UP_MS, measureMs })
        collected.get(store)!.push(result)
        settings.progress(
          `${name} × ${load.inFlight}, round ${round}, ${store}: ${formatNumber(result.perSecond)}/s, p99 ${formatNumber(result.p99Ms)} ms`,
        )
      }
    }
    for (const [store, results] of collected) found.push({ name, ...load, store, result: medians(results) })
  }
  return found
}
