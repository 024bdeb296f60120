import { expect, test } from 'vitest'
import { STEADY_LOADS } from '../benchmarks/postgres-steady.ts'
import { STEADY_PARTS } from './steady-parts.ts'

test("each row compares Dure's median with that of the peer that it names", () => {
  const results = STEADY_LOADS.arrivals.systems.map((system, index) => ({
    system,
    rounds: [1, 2, 9].map((ms) => ({ p50Ms: ms * 10 ** index })),
  }))
  const rows = STEADY_PARTS['postgres-arrivals'].rows.filter(({ load }) => load.endsWith('median start'))
  expect(rows.map(({ peer, target, figures }) => ({ peer, target, ...figures(results) }))).toEqual([
    { peer: 'pg-boss, polling', dure: 2, other: 20 },
    { peer: 'pg-boss, notified', dure: 2, other: 200 },
    { peer: 'graphile-worker', dure: 2, other: 2_000, target: { ratio: 1.5 } },
  ])
})

test('tuned peers have a line of their own', () => {
  expect(STEADY_PARTS['postgres-defaults'].rows.map(({ load, peer }) => `${load}: ${peer}`)).toEqual([
    'PostgreSQL: drain with default settings: pg-boss',
    'PostgreSQL: drain with default settings: graphile-worker',
    'PostgreSQL: drain with default settings, against tuned peers: pg-boss, tuned',
    'PostgreSQL: drain with default settings, against tuned peers: graphile-worker, tuned',
  ])
})
