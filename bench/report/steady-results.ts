import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from './table.ts'

export const STEADY_FIGURES = {
  statements: { title: 'statements per job', unit: '' },
  databaseCpuMs: { title: 'database CPU per job', unit: 'ms' },
  p50Ms: { title: 'median start', unit: 'ms' },
  p99Ms: { title: 'p99 start', unit: 'ms' },
  perSecond: { title: 'jobs', unit: '/s' },
} as const
export type SteadyFigure = keyof typeof STEADY_FIGURES

/** The rounds of one system under one load. The systems of a load ran the round with the same index in turn. */
export interface SteadyResult {
  readonly load: string
  readonly system: string
  readonly rounds: readonly Readonly<Partial<Record<SteadyFigure, number>>>[]
}

/** A figure in each round. It is empty if the load does not have that figure. */
export const valuesOf = ({ rounds }: SteadyResult, figure: SteadyFigure): number[] =>
  rounds.flatMap((round) => round[figure] ?? [])

/** Two tables for each load: the medians, and the ratios of the first system to each other one, paired by round. */
export function formatSteadyResults(results: readonly SteadyResult[]): string {
  const sections = [...new Set(results.map(({ load }) => load))].flatMap((name) => {
    const all = results.filter(({ load }) => load === name)
    const [first, ...others] = all as [SteadyResult, ...SteadyResult[]]
    const figures = (Object.keys(STEADY_FIGURES) as SteadyFigure[]).filter(
      (figure) => valuesOf(first, figure).length > 0,
    )
    const table = (
      title: string,
      rows: readonly SteadyResult[],
      cellOf: (result: SteadyResult, figure: SteadyFigure) => string,
    ): string =>
      formatTable(
        [
          { title, align: 'left' },
          ...figures.map((figure) => ({ title: STEADY_FIGURES[figure].title, align: 'right' as const })),
        ],
        rows.map((result) => [result.system, ...figures.map((figure) => cellOf(result, figure))]),
      )
    return [
      table(name, all, medianCell),
      table(`${first.system} over`, others, (other, figure) => ratioCell(first, other, figure)),
    ]
  })
  return [
    ...sections,
    'Figures are medians over the rounds. A ratio is the median of the ratios of each round, with their range.',
  ].join('\n\n')
}

function medianCell(result: SteadyResult, figure: SteadyFigure): string {
  const { unit } = STEADY_FIGURES[figure]
  return `${formatNumber(median(valuesOf(result, figure)))}${unit === 'ms' ? ' ' : ''}${unit}`
}

function ratioCell(first: SteadyResult, other: SteadyResult, figure: SteadyFigure): string {
  const theirs = valuesOf(other, figure)
  const ratios = valuesOf(first, figure).map((value, round) => value / theirs[round]!)
  const range = [Math.min(...ratios), Math.max(...ratios)].map(formatNumber).join('–')
  return `${formatNumber(median(ratios))} ×${ratios.length > 1 ? ` (${range})` : ''}`
}
