import { expect, test } from 'vitest'
import { backoffMs } from './backoff.ts'

const range = { firstMs: 100, maxMs: 1_000 }

test('the delay grows by its factor until it reaches the cap', () => {
  const retries = [-1, 0, 1, 2, 3, 4, 5_000]
  expect(retries.map((retry) => backoffMs(range, retry))).toEqual([100, 100, 200, 400, 800, 1_000, 1_000])
  expect([0, 1, 2].map((retry) => backoffMs({ ...range, factor: 4 }, retry))).toEqual([100, 400, 1_000])
})

test('jitter applies to the capped delay', () => {
  const draws = [0, 0.5, 0.75]
  expect(draws.map((draw) => backoffMs({ ...range, jitter: 'equal' }, 9, draw))).toEqual([500, 750, 875])
  expect(draws.map((draw) => backoffMs({ ...range, jitter: 'full' }, 9, draw))).toEqual([0, 500, 750])
})

test('a first delay of zero stays zero', () => {
  expect(backoffMs({ firstMs: 0, maxMs: 1_000 }, 5_000)).toBe(0)
})
