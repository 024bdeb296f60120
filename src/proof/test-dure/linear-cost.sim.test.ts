import { expect, test } from 'vitest'
import { TestDure } from './test-dure.ts'
import { TestProcess } from './test-process.ts'
import { TestWorld } from './test-world.ts'

type Load = (dure: TestDure, items: number[], handle: () => void) => Promise<unknown>

const loads: Record<string, Load> = {
  async jobs(dure, items, handle) {
    const queue = dure.queue('jobs')
    await queue.addMany(items)
    await queue.work(handle)
  },
  async 'keyed jobs'(dure, items, handle) {
    const queue = dure.queue<number>('jobs', { key: (item) => `${item % 10}`, perKey: { concurrency: 1 } })
    await queue.addMany(items)
    await queue.work(handle, { concurrency: 5 })
  },
  async sagas(dure, items, handle) {
    const saga = dure.saga('saga', (steps) => steps.step('step', handle))
    for (const item of items) await saga.start(item, { id: `${item}` })
    await saga.work()
  },
  async events(dure, items, handle) {
    const topic = dure.topic<number>('events', { key: (item) => `${item % 10}` })
    await topic.subscribe('group', handle)
    for (const item of items) await topic.publish(item)
  },
}

/** Runs a load until its retention has passed, and returns how many rows and changes the store examined. */
async function costOf(load: Load, count: number): Promise<number> {
  const world = new TestWorld({})
  const process = new TestProcess(world, { name: 'test', logger: undefined })
  await using dure = new TestDure(world, process, 'owns the clock')
  let handled = 0
  await load(dure, [...Array(count).keys()], () => void handled++)
  await dure.advance(30 * 86_400_000)
  expect(handled).toBe(count)
  return world.model.examined
}

test.for(Object.entries(loads))('the cost of testDure is linear in the number of %s', async ([, load]) => {
  expect(await costOf(load, 400)).toBeLessThan(5 * (await costOf(load, 100)))
})
