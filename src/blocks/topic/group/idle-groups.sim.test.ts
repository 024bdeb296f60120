import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { collect } from '../../../proof/workloads/testing/collect.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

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
    expect(await collect(topic.read({ follow: false }))).toEqual([])
  }))
