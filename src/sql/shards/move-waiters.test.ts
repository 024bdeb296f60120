import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { MoveWaiters } from './move-waiters.ts'
import type { ShardRouter } from './shard-router.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** 100 writers whose slot has left shard `a`, while the shard map still routes it there. */
function waitForMap() {
  const map = { slots: ['a'] }
  const refresh = vi.fn(async () => {})
  const router = { mapFor: async () => map, follow: () => ({ refresh }) } as unknown as ShardRouter
  const waiters = new MoveWaiters('a', router, async () => () => 'absent')
  const outcomes: unknown[] = []
  const record = (outcome: unknown) => outcomes.push(outcome)
  for (let i = 0; i < 100; i++) waiters.wait(0, () => false).then(record, record)
  return { map, refresh, outcomes }
}

test('writers share the reloads of the shard map, and wake once it names the new owner', async () => {
  const { map, refresh, outcomes } = waitForMap()
  await vi.advanceTimersByTimeAsync(500)
  expect(refresh).toHaveBeenCalledTimes(10)
  expect(outcomes).toEqual([])
  map.slots = ['b']
  await vi.advanceTimersByTimeAsync(100)
  expect(outcomes).toEqual(Array(100).fill(true))
  expect(vi.getTimerCount()).toBe(0)
})

test('if the slot finds no owner in time, every writer gets the error of the router', async () => {
  const { refresh, outcomes } = waitForMap()
  const error = new Error('the rows are moving')
  refresh.mockRejectedValue(error)
  await vi.advanceTimersByTimeAsync(100)
  expect(outcomes).toEqual(Array(100).fill(error))
  expect(vi.getTimerCount()).toBe(0)
})
