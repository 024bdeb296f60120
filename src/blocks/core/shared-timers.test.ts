import { expect, test, vi } from 'vitest'
import { SharedTimers } from './shared-timers.ts'
import { inVirtualTime } from './testing/in-virtual-time.ts'

test('functions that are due together share a timer, and are cancelled separately', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const timer = vi.fn(runtime.timer)
    const timers = new SharedTimers({ clock: runtime.clock, timer })
    const startMs = runtime.clock.monotonicMs()
    const fired: string[] = []
    const at = (delayMs: number, name: string) => timers.at(startMs + delayMs, () => fired.push(name))
    at(100, 'a')
    at(100, 'b').cancel()
    at(100, 'c')
    at(50, 'd').cancel()
    at(50, 'e')
    await sleep(200)
    expect(fired).toEqual(['e', 'a', 'c'])
    expect(timer).toHaveBeenCalledTimes(3)
  }))
