import { afterEach, expect, test, vi } from 'vitest'
import { pairedTurns } from './paired-turns.ts'

afterEach(() => void vi.restoreAllMocks())

test('a machine that slows down and stalls does not change the median of the pairs', async () => {
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  let stalls = 3
  const taking = (ms: number) => async () => {
    nowMs += ms * (nowMs > 500 ? 2 : 1)
    if (ms > 1 && stalls-- > 0) nowMs += 100
  }
  const found = await pairedTurns([taking(1), taking(1.25)], { inFlight: 1, pairs: 60, turnMs: 10 })
  expect([found.median, ...found.interval]).toEqual([1.25, 1.25, 1.25])
  expect(found.ratio).toBeGreaterThan(2)
})
