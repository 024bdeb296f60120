import { expect, test } from 'vitest'
import type { Summary } from './baseline.ts'
import { formatSummary } from './format-summary.ts'
import type { Row } from './row.ts'

const machine = { cores: 2, processor: 'Test CPU', platform: 'linux x64', node: 'v24.0.0' }
const summaryOf = (...rows: Row[]): Summary => ({ machine, mode: 'normal', seconds: 630, rows })
const writes: Row = { part: 'speed', load: 'Writes', peer: 'etcd', unit: '/s', target: { ratio: 6 } }
const latency: Row = { part: 'jobs', load: 'Latency', peer: 'pg-boss', unit: 'ms' }

test('a row is met or missed if it has a target, and otherwise faster or slower', () => {
  const text = formatSummary(
    summaryOf(
      { ...writes, dure: 60_000, other: 10_000 },
      { ...writes, dure: 59_000, other: 10_000 },
      { ...latency, dure: 2, other: 4 },
      { ...latency, dure: 8, other: 4 },
      { ...latency, load: 'Failover', target: { figure: 400 }, dure: 500, other: 1_500 },
      { part: 'stall', load: 'Elections', unit: '', target: { figure: 0 }, dure: 0 },
      { part: 'idle', load: 'Idle', unit: 'cores', target: { figure: 0.05 }, dure: 0.0123 },
    ),
  )
  expect(text.split('\n').slice(0, 11)).toEqual([
    '| Load      |        Dure | Compared with     |   Ratio |   Target | Result     |',
    '| --------- | ----------: | ----------------- | ------: | -------: | ---------- |',
    '| Writes    |    60,000/s | etcd: 10,000/s    |     6 × |    ≥ 6 × | met        |',
    '| Writes    |    59,000/s | etcd: 10,000/s    |   5.9 × |    ≥ 6 × | **missed** |',
    '| Latency   |        2 ms | pg-boss: 4 ms     |   0.5 × |          | faster     |',
    '| Latency   |        8 ms | pg-boss: 4 ms     |     2 × |          | **slower** |',
    '| Failover  |      500 ms | pg-boss: 1,500 ms | 0.333 × | ≤ 400 ms | **missed** |',
    '| Elections |           0 |                   |         |        0 | met        |',
    '| Idle      | 0.012 cores |                   |         |   ≤ 0.05 | met        |',
    '',
    'Machine: 2 cores (Test CPU), linux x64, Node v24.0.0. One run of 10.5 minutes.',
  ])
})

test('a ratio just below its target is not rounded up to it', () => {
  expect(formatSummary(summaryOf({ ...writes, dure: 5_998, other: 1_000 }))).toMatch(/5\.998 × .*missed/)
})

test('a failed part and a missing peer are marked in their rows, and each reason is given once', () => {
  const failed: Row = { ...latency, problem: { kind: 'failed', message: 'the server exited' } }
  const text = formatSummary(
    summaryOf(
      { ...writes, dure: 100, problem: { kind: 'unavailable', message: 'install etcd' } },
      failed,
      failed,
    ),
  )
  expect(text).toMatch(/Writes +\| 100\/s \| etcd .* \*\*no peer\*\*/)
  expect(text).toMatch(/Latency .* \*\*failed\*\*/)
  expect(text).toMatch(/\n\n- `speed`: install etcd\n- `jobs`: the server exited$/)
})

test('a baseline adds its ratios, marks the worse ones, and says if it is not comparable', () => {
  const before = summaryOf({ ...writes, dure: 60, other: 10 }, { ...latency, dure: 2, other: 4 })
  const now = summaryOf({ ...writes, dure: 40, other: 10 }, { ...latency, dure: 2, other: 4 })
  const text = formatSummary(now, before)
  expect(text).toMatch(/Writes .*\| 6 × \*\*WORSE\*\* \|\n\| Latency .*\| 0.5 × +\|/)
  expect(text).toMatch(/by more than 20 %: 1 of 2 compared rows\.$/)
  expect(formatSummary(now, { ...before, mode: 'quick', machine: { ...machine, cores: 8 } })).toMatch(
    /another machine: 8 cores.*\nThe baseline is a quick run/,
  )
})
