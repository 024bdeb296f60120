import { expect, test } from 'vitest'
import { formatSteadyResults } from './steady-results.ts'

const result = (system: string, ...latenciesMs: number[]) => ({
  load: '20 jobs/s',
  system,
  rounds: latenciesMs.map((p50Ms) => ({ p50Ms })),
})

test('a load shows the medians of its figures, and ratios that are paired by round', () => {
  const text = formatSteadyResults([result('Dure', 10, 20, 60), result('pg-boss', 5, 40, 30)])
  expect(text.split('\n').slice(0, 8)).toEqual([
    '| 20 jobs/s | median start |',
    '| --------- | -----------: |',
    '| Dure      |        20 ms |',
    '| pg-boss   |        30 ms |',
    '',
    '| Dure over | median start |',
    '| --------- | -----------: |',
    '| pg-boss   |  2 × (0.5–2) |',
  ])
})
