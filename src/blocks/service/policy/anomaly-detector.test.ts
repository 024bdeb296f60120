import { expect, test } from 'vitest'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import { AnomalyDetector } from './anomaly-detector.ts'
import { Baseline } from './baseline.ts'

const HOUR_MS = 3_600_000
const WEEK_MS = 7 * 24 * HOUR_MS

/** Simulates daily traffic: fewer calls at night, and a few that are slow or fail. */
function simulate(
  detector: AnomalyDetector,
  random: SeededRandom,
  fromMs: number,
  toMs: number,
  times = 1,
): string[] {
  const reports: string[] = []
  for (let nowMs = fromMs; nowMs < toMs; nowMs += 1_000) {
    const rate = 4 + 2 * Math.sin((2 * Math.PI * nowMs) / (24 * HOUR_MS))
    const count = Math.round(rate * 2 * random.next())
    for (let i = 0; i < count; i++) {
      const tookMs = (20 + 20 * random.next() + (random.next() < 0.01 ? 500 : 0)) * times
      reports.push(...detector.add(nowMs, tookMs, random.next() < 0.005))
    }
  }
  return reports
}

test('a normal week causes less than one report per day, and tripled latency is reported after three windows', () => {
  const detector = new AnomalyDetector()
  const random = new SeededRandom(1)
  expect(simulate(detector, random, 0, WEEK_MS).length).toBeLessThan(7)
  const reports = simulate(detector, random, WEEK_MS, WEEK_MS + 35_000, 3)
  expect(reports).toEqual([expect.stringMatching(/^calls take \d+ ms \(baseline \d\d ms\)$/)])
})

test('failures, a traffic spike and a traffic drop are each reported once', () => {
  const detector = new AnomalyDetector()
  const reports: string[] = []
  const call = (fromMs: number, toMs: number, everyMs: number, hasFailed: boolean) => {
    for (let nowMs = fromMs; nowMs < toMs; nowMs += everyMs)
      reports.push(...detector.add(nowMs, 10, hasFailed))
  }
  call(0, 700_000, 200, false)
  call(700_000, 800_000, 200, true)
  call(800_000, 1_000_000, 200, false)
  call(1_000_000, 1_200_000, 20, false)
  call(1_200_000, 1_300_000, 200, false)
  call(1_300_000, 1_500_000, 2_000, false)
  expect(reports).toEqual([
    '100% of calls fail (baseline 0%)',
    '50 calls per second (baseline 5)',
    '0.5 calls per second (baseline 5)',
  ])
})

test('a flapping metric is reported once, and only after three consecutive anomalous values', () => {
  const baseline = new Baseline(() => 1)
  const reportCount = (digits: string) =>
    [...digits].filter((digit) => baseline.add(Number(digit)) !== undefined).length
  expect(['1'.repeat(60), '991991', '999', '191919991', '111999'].map(reportCount)).toEqual([0, 0, 1, 0, 1])
})
