import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'

const GROUPS = 40
const IDLE_SECONDS = 60

/** Subscribes to every group, and returns the events that each has handled, as `group event`. */
async function subscribeAll(dure: Dure): Promise<Set<string>> {
  const handled = new Set<string>()
  const topic = dure.topic<string>('orders', { key: (data) => data })
  await Promise.all(
    Array.from({ length: GROUPS }, (_, group) =>
      topic.subscribe(`group-${group}`, ({ data }) => void handled.add(`${group} ${data}`)),
    ),
  )
  return handled
}

test('idle groups write nothing, make about three polls a second together, and get the next event at once', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const handled = await subscribeAll(dure)
    await sleep(10_000)
    const writes = (['commit', 'put', 'delete'] as const).map((method) => vi.spyOn(store, method))
    const reads = (['get', 'cursor', 'range', 'watch'] as const).map((method) => vi.spyOn(store, method))
    await sleep(IDLE_SECONDS * 1_000)
    expect(writes.flatMap(({ mock }) => mock.calls)).toEqual([])
    // Expect fewer than 4 membership polls per second. Each poll makes 3 store calls: `cursor`, `range` and `watch`.
    expect(reads.flatMap(({ mock }) => mock.calls).length / IDLE_SECONDS).toBeLessThan(3 * 4)
    await dure.topic<string>('orders').publish('next')
    await sleep(100)
    expect(handled.size).toBe(GROUPS)
  }))

test('idle members take over when the lease of a crashed process expires, without waiting for a poll', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const livenessTimeoutMs = 5_000
    const [crashing, surviving] = [start({ livenessTimeoutMs }), start({ livenessTimeoutMs })]
    await subscribeAll(crashing.dure)
    const handled = await subscribeAll(surviving.dure)
    await sleep(10_000)
    crashing.kill()
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    const topic = surviving.dure.topic<string>('orders', { key: (data) => data })
    await Promise.all(keys.map((key) => topic.publish(key)))
    await sleep(100)
    expect(handled.size).toBeLessThan(GROUPS * keys.length)
    await sleep(livenessTimeoutMs + 1_000)
    expect(handled.size).toBe(GROUPS * keys.length)
  }))

test('idle groups apply a short keepMs on time', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    for (let group = 0; group < GROUPS; group++)
      await dure.topic('other').subscribe(`group-${group}`, () => {})
    const topic = dure.topic<string>('orders', { keepMs: 10_000 })
    await topic.subscribe('payment', () => {})
    for (const event of ['old', 'last']) await topic.publish(event)
    await sleep(16_000)
    expect(await Array.fromAsync(topic.read({ follow: false }))).toEqual([])
  }))

/** Starts a group with one member in each process, and waits until it has rebalanced. */
async function subscribeMembers({ start, sleep }: Processes, members: number, handler: () => void) {
  const processes = [start(), ...Array.from({ length: members - 1 }, () => start())] as const
  for (const { dure } of processes) await dure.topic(`orders-${members}`).subscribe('payment', handler)
  await sleep(10_000)
  return processes
}

/** Publishes two events a second, and returns the members' store calls for each event. */
async function callsPerEvent(world: Processes, members: number): Promise<number> {
  const events = 120
  let handled = 0
  const processes = await subscribeMembers(world, members, () => void handled++)
  const spies = processes.flatMap(({ store }) =>
    (['commit', 'get', 'cursor', 'range', 'watch'] as const).map((method) => vi.spyOn(store, method)),
  )
  const topic = world.start().dure.topic<number>(`orders-${members}`, { key: String })
  for (let event = 0; event < events; event++) {
    await topic.publish(event)
    await world.sleep(500)
  }
  expect(handled).toBe(events)
  return spies.flatMap(({ mock }) => mock.calls).length / events
}

test('a group of 16 members makes at most 1.5 times the calls of a group of 4', () =>
  inVirtualTime(async (processes) => {
    const [few, many] = [await callsPerEvent(processes, 4), await callsPerEvent(processes, 16)]
    expect(few).toBeLessThan(4.5)
    expect(many).toBeLessThan(1.5 * few)
  }))

test('an event of a large group can be trimmed within five seconds', () =>
  inVirtualTime(async (processes) => {
    const [{ dure }] = await subscribeMembers(processes, 16, () => {})
    await dure.topic('orders-16').publish('only')
    await processes.sleep(5_000)
    expect(await dure.topic('orders-16').trim({ olderThanMs: 0 })).toBe(1)
  }))
