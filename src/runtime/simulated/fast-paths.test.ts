import { expect, test } from 'vitest'
import { markCounts, markNames } from '../../foundation/marks.ts'
import type { DiskFile } from '../disk.ts'
import type { Runtime } from '../runtime.ts'
import { onlyFaults } from '../testing/world.ts'
import { Simulation } from './simulation.ts'

const SEEDS = Array.from({ length: 60 }, (_, i) => i + 1)
const FILE_BYTES = 3 << 16

test('a quiet callback runs after the current event, and on most seeds before the other events that are due', () => {
  const orders = SEEDS.map((seed) => {
    const world = new Simulation({ seed })
    const order: string[] = []
    world.spawn('node').start((runtime) => {
      world.after(0, () => order.push('due'))
      runtime.soon(() => order.push('quiet'), true)
      order.push('current')
    })
    world.run({ untilMs: 1 })
    return order.join()
  })
  expect(new Set(orders)).toEqual(new Set(['current,quiet,due', 'current,due,quiet']))
})

test('a chain of quiet callbacks lets time advance', () => {
  for (const seed of SEEDS) {
    const world = new Simulation({ seed })
    let calls = 0
    const again = (runtime: Runtime): void => {
      if (++calls < 100) runtime.soon(() => again(runtime), true)
    }
    world.spawn('node').start(again)
    world.run({ untilMs: 0 })
    expect(calls).toBeLessThanOrEqual(16)
  }
})

test('a crash during a direct append keeps every acknowledged byte, on every fallback path', () => {
  const before = markCounts()
  for (const seed of SEEDS) {
    const world = new Simulation({ seed, faults: onlyFaults({ disk: { loseUnsynced: true, tear: true } }) })
    const random = world.random.fork('appends')
    const node = world.spawn('node')
    const expected = Buffer.alloc(FILE_BYTES)
    let acknowledgedBytes = 0
    let appends = 0
    const append = (file: DiskFile): void => {
      const bytes = Buffer.alloc(random.integer(1, 6_000), ++appends)
      expected.set(bytes, acknowledgedBytes)
      file.writeSynced(acknowledgedBytes, bytes, (error) => {
        expect(error).toBeUndefined()
        acknowledgedBytes += bytes.length
        append(file)
      })
    }
    node.start(({ disk }) =>
      disk.open('log', { create: true, appends: true }, (_, file) =>
        file.writeSynced(0, new Uint8Array(FILE_BYTES), () => disk.syncDirectory('', () => append(file))),
      ),
    )
    expect(world.runUntil(() => appends === 30, { withinMs: 1_000 })).toBe(true)
    node.crash()
    const found = Buffer.from(node.disk.peek('log')!)
    expect(found.length).toBe(FILE_BYTES)
    const isIntact = found.subarray(0, acknowledgedBytes).equals(expected.subarray(0, acknowledgedBytes))
    expect(isIntact, `the acknowledged bytes of seed ${seed}`).toBe(true)
    const isRestValid = found
      .subarray(acknowledgedBytes)
      .every((byte, i) => byte === 0 || byte === expected[acknowledgedBytes + i])
    expect(isRestValid, `only zeros or the interrupted append follow, with seed ${seed}`).toBe(true)
  }
  const unreached = markNames.filter(
    (name) => name.startsWith('runtime/direct-write') && markCounts().get(name) === before.get(name),
  )
  expect(unreached).toEqual([])
})
