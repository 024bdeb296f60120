import type { SteadyRow } from '../benchmarks/benchmark.ts'
import {
  isTuned,
  measureSteadyLoads,
  STEADY_LOADS,
  type SteadySystemName,
} from '../benchmarks/postgres-steady.ts'
import { median } from '../measurement/median.ts'
import { STEADY_FIGURES, type SteadyFigure, type SteadyResult, valuesOf } from '../report/steady-results.ts'
import { definePart, type Part } from './part.ts'
import type { RowDefinition } from './row.ts'

/** The figures to show, each with its targets against the systems that have one. */
type Shown = Partial<Record<SteadyFigure, Partial<Record<SteadySystemName, RowDefinition['target']>>>>

/** The loads of the benchmark `postgres-steady`, at their usual lengths. */
export const STEADY_PARTS = {
  'postgres-arrivals': steadyPart('arrivals', {
    statements: { 'pg-boss, polling': { figure: 8 } },
    databaseCpuMs: { 'pg-boss, polling': { ratio: 1 } },
    p50Ms: { 'graphile-worker': { ratio: 1.5 } },
    p99Ms: {},
  }),
  'postgres-keyed-arrivals': steadyPart('keyed-arrivals', { statements: {}, databaseCpuMs: {}, p50Ms: {} }),
  'postgres-many-workers': steadyPart('many-workers', { statements: { Dure: { ratio: 1.5 } } }),
  'postgres-snapshot': steadyPart('snapshot', {
    databaseCpuMs: {},
    p50Ms: { 'pg-boss, polling': { ratio: 0.1 } },
  }),
  'postgres-busy-keys': steadyPart('busy-keys', { perSecond: { 'graphile-worker': { ratio: 1.5 } } }),
  'postgres-adjacent-keys': steadyPart('adjacent-keys', { perSecond: {} }),
  'postgres-defaults': steadyPart('defaults', { perSecond: { 'graphile-worker': { ratio: 10 } } }),
  'postgres-short-jobs': steadyPart('short-jobs', {
    perSecond: {
      'graphile-worker': { ratio: 2.5 },
      'pg-boss, tuned': { ratio: 2.5 },
      'graphile-worker, tuned': { ratio: 1.2 },
    },
  }),
}

/** One row for each figure and each system that the load's first system is compared with. */
function steadyPart(row: SteadyRow, shown: Shown): Part {
  const { name, systems } = STEADY_LOADS[row]
  return definePart<readonly SteadyResult[]>({
    measure: (settings) => measureSteadyLoads([row], settings),
    rows: (Object.keys(shown) as SteadyFigure[]).flatMap((figure) =>
      systems.slice(1).map((peer, index) => {
        const { title, unit } = STEADY_FIGURES[figure]
        const target = shown[figure]![peer]
        // Tuned peers have a line of their own, because the READMEs show only the best peer of a line.
        const load = isTuned(peer) ? `${name}, against tuned peers` : name
        return {
          load: `PostgreSQL: ${load}${figure === 'perSecond' ? '' : `: ${title}`}`,
          peer: peer === 'Dure' ? '4 processes' : peer,
          unit,
          ...(target !== undefined && { target }),
          figures: ([first, ...others]) => ({
            dure: median(valuesOf(first!, figure)),
            other: median(valuesOf(others[index]!, figure)),
          }),
        }
      }),
    ),
  })
}
