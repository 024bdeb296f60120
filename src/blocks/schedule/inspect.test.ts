import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { checkSchedules } from './inspect.ts'

test('a long run is not overdue, until its process has died', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    const running = start()
    await using observer = start().dure
    await running.dure.schedule('report', { everyMs: 60_000 }, () => new Promise(() => {}))
    const check = () => Array.fromAsync(checkSchedules({ store: observer.store, runtime }, {}))
    await sleep(180_000)
    expect(await check()).toEqual([{ name: 'report', overdueMs: 0, hasFailed: false }])
    running.kill()
    await sleep(60_000)
    expect((await check())[0]!.overdueMs).toBeGreaterThanOrEqual(180_000)
  }))
