import { expect, test } from 'vitest'
import { entriesBehind, logPositions, type NodeHistory, segmentsOf } from './histories.ts'
import { blockSeries, clockMarks, secondSeries, troubledTimes, valueAt, windowFor } from './series.ts'

const SECOND = { failed: 0, p50_ms: 1, p99_ms: 2 }

/**
 * Builds the history of a node that reports `offset` ms after each full second, with ten entries committed per second.
 */
function history(node: number, offset: number, lag = 0): NodeHistory {
  return {
    node,
    http: '',
    status: null,
    elections: [],
    lives: [{ at_ms: 0, life: 'running' }],
    states: [
      {
        at_ms: 0,
        state: node === 1 ? 'leader' : 'follower',
        term: 1,
        leader_id: 1,
        voted_for: 1,
        unreachable: [],
      },
    ],
    seconds: Array.from({ length: 10 }, (_, i) => {
      const at_ms = 1_000 * i + offset
      return { ...SECOND, at_ms, requests: node, commit_index: at_ms, applied_index: at_ms - lag }
    }),
    blocks:
      node === 1
        ? [
            {
              at_ms: 5_000,
              jobs_waiting: 3,
              dead_letters: 0,
              events_behind: 0,
              locks_held: 0,
              locks_waited_for: 0,
              sagas_open: 0,
              sagas_stuck: 0,
              service_processes: 0,
              open_breakers: 0,
            },
          ]
        : [],
  }
}

test('requests of all nodes are added, though each counts its seconds from another moment', () => {
  const all = [history(1, 0), history(2, 400), history(3, 999)]
  const { requests, behind } = secondSeries(all, { from: 0, to: 10_500 })
  expect(requests.at.slice(0, 3)).toEqual([0, 1_000, 2_000])
  expect(requests.values.slice(0, 3)).toEqual([1, 6, 6])
  // The series ends at 9,000 ms, because that is the first node's last sample.
  expect(requests.at.at(-1)).toBe(9_000)
  expect(Math.max(...behind.values)).toBe(0)
  expect(secondSeries(all, { from: 4_000, to: 6_000 }).requests.at).toEqual([3_000, 4_000, 5_000, 6_000])
})

test('the lanes do not wait for a node that is known to be stopped', () => {
  const running = history(2, 0)
  const late = { ...running, seconds: running.seconds.slice(0, 7) }
  const dead: NodeHistory = { ...late, lives: [...late.lives, { at_ms: 6_500, life: 'dead' }] }
  const endWith = (other: NodeHistory) =>
    secondSeries([history(1, 0), other], { from: 0, to: 9_500 }).requests.at.at(-1)
  expect([endWith(late), endWith(dead)]).toEqual([6_000, 9_000])
})

test('the lag of a node is measured against what others had committed when it reported', () => {
  const all = [history(1, 0), history(2, 400, 700)]
  expect(entriesBehind(all, all[1]!.seconds[5]!)).toBe(700)
  expect(entriesBehind(all, all[0]!.seconds[5]!)).toBe(0)
})

test('the log positions are of one instant, so a follower is never ahead of its leader', () => {
  const all = [history(1, 300), history(2, 700), history(3, 100), history(4, 900, 3_000)]
  for (let ms = 4_000; ms < 9_000; ms += 100) {
    const [leader, ...followers] = logPositions(all, ms).values()
    expect(ms - leader!).toBeLessThan(2_000)
    // The last node really lags, and shows its own sample.
    expect(followers).toEqual([
      leader,
      leader,
      all[3]!.seconds.findLast(({ at_ms }) => at_ms <= ms)!.applied_index,
    ])
  }
})

test('a value stands for a while, and not for ever', () => {
  const jobs = blockSeries([history(2, 0), history(1, 0)], 'jobs_waiting')
  expect([4_999, 5_000, 9_000, 99_000].map((ms) => valueAt(jobs, ms, 15_000))).toEqual([
    undefined,
    3,
    3,
    undefined,
  ])
})

test('times of trouble are joined, and segments follow each other without a gap', () => {
  const paused: NodeHistory = {
    ...history(2, 0),
    lives: [
      { at_ms: 0, life: 'running' },
      { at_ms: 2_000, life: 'paused' },
      { at_ms: 3_000, life: 'running' },
    ],
  }
  const dead: NodeHistory = {
    ...history(3, 0),
    lives: [
      { at_ms: 0, life: 'running' },
      { at_ms: 2_500, life: 'dead' },
    ],
  }
  expect(segmentsOf(paused, 1_000, 4_000).map(({ begin, end, role }) => [begin, end, role])).toEqual([
    [1_000, 2_000, 'follower'],
    [2_000, 3_000, 'paused'],
    [3_000, 4_000, 'follower'],
  ])
  expect(troubledTimes([history(1, 0), paused, dead], 0, 4_000)).toEqual([{ begin: 2_000, end: 4_000 }])
})

test('the axis has round times, and grows in steps', () => {
  expect(clockMarks(61_000, 180_000, 8)).toEqual([
    75_000, 90_000, 105_000, 120_000, 135_000, 150_000, 165_000, 180_000,
  ])
  const known = [history(1, 0)]
  expect([20_000, 60_000, 200_000, 2_000_000].map((ms) => windowFor(known, ms) / 60_000)).toEqual([
    0.5, 2, 5, 15,
  ])
})
