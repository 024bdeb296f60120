import { expect, test } from 'vitest'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { Linger } from './linger.ts'

test('commands wait while more are in flight, and no longer than the linger time', () => {
  const world = new Simulation({ seed: 1 })
  let runtime!: Runtime
  world.spawn('node', { promises: false }).start((own) => (runtime = own))
  world.run({ untilMs: 0 })
  let wakes = 0
  const linger = new Linger(runtime, 20, () => wakes++)
  linger.proposed(runtime.clock.monotonicMs())

  expect(linger.holds(1, 1)).toBe(false)
  expect(linger.holds(1, 4)).toBe(true)
  expect(linger.holds(3, 4)).toBe(true)
  expect(linger.holds(4, 4)).toBe(false)
  world.run({ untilMs: 30 })
  expect(wakes).toBe(1)
  expect(linger.holds(1, 4)).toBe(false)
})
