import type { RateResult } from '../load/load.ts'
import { measureCalls } from '../load/measure-calls.ts'
import { untilSteady } from '../load/until-steady.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { formatCalls, type MeasuredCalls } from './calls-table.ts'
import { LENGTHS, medians } from './rates.ts'

const WARM_UP_MS = 200
const WARM_UP_WINDOW_MS = 10_000

export interface Side {
  readonly store: string
  readonly pids: readonly number[]
  /** JIT compilation on the JVM takes minutes, so such a side is warmed up until its rate stops rising. */
  readonly warmsUpSlowly?: boolean
  readonly call: (caller: number) => Promise<unknown>
}

export interface Pairing {
  readonly name: string
  readonly inFlight: number
  /** The measured side, and the side that it is compared with. */
  readonly sides: readonly [Side, Side]
}

interface Comparison {
  readonly benchmark: string
  readonly pairings: readonly Pairing[]
  /** The lowest ratio of calls per second that meets the goal. */
  readonly goal: number
  /** How long each side of each pairing runs before anything is measured. */
  readonly firstLoadMs: number
}

/** Measures two implementations of one operation alternately, with callers in this process. */
export async function sideBySide(
  { benchmark, pairings, goal, firstLoadMs }: Comparison,
  settings: Settings,
): Promise<Report> {
  const length = LENGTHS[settings.mode]
  const measureMs = (settings.seconds ?? length.seconds) * 1_000
  for (const { name, inFlight, sides } of pairings) {
    for (const { store, call, warmsUpSlowly } of sides) {
      await measureCalls(call, { inFlight, warmUpMs: firstLoadMs, measureMs: 1 }, [])
      if (!warmsUpSlowly) continue
      await untilSteady(async () => {
        const { perSecond } = await measureCalls(
          call,
          { inFlight, warmUpMs: 0, measureMs: WARM_UP_WINDOW_MS },
          [],
        )
        settings.progress(`${name} × ${inFlight}, warming up, ${store}: ${formatNumber(perSecond)}/s`)
        return perSecond
      })
    }
  }
  const found: MeasuredCalls[] = []
  const verdicts: string[] = []
  for (const { name, inFlight, sides } of pairings) {
    const rounds: RateResult[][] = [[], []]
    for (let round = 1; round <= (settings.rounds ?? length.rounds); round++) {
      for (const [i, { store, call, pids }] of sides.entries()) {
        const result = await measureCalls(call, { inFlight, warmUpMs: WARM_UP_MS, measureMs }, pids)
        rounds[i]!.push(result)
        settings.progress(
          `${name} × ${inFlight}, round ${round}, ${store}: ${formatNumber(result.perSecond)}/s`,
        )
      }
    }
    const measured = sides.map(({ store }, i) => ({ name, inFlight, store, result: medians(rounds[i]!) }))
    const ratio = measured[0]!.result.perSecond / measured[1]!.result.perSecond
    found.push(...measured)
    verdicts.push(
      `${name} × ${inFlight}: ${formatNumber(ratio)} × ${sides[1].store} (goal ${goal} ×: ${ratio >= goal ? 'met' : 'missed'})`,
    )
  }
  return { benchmark, data: found, text: [formatCalls(found), ...verdicts].join('\n\n') }
}
