import { expect, test, vi } from 'vitest'
import { nodeTime } from './node-time.ts'

test('an overdue timer fires without passing a negative delay to setTimeout', async () => {
  using set = vi.spyOn(globalThis, 'setTimeout')
  const fired = new Promise<void>((resolve) => void nodeTime.timer(-5, resolve))
  expect(set.mock.lastCall?.[1]).toBe(0)
  await fired
})
