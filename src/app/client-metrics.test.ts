import { expect, test, vi } from 'vitest'
import { sleep } from '../blocks/core/block-context.ts'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { text } from '../foundation/bytes.ts'
import { DureError } from '../foundation/errors.ts'

test('every process reports the gauges of the store, and only its own workers and counters', () =>
  inVirtualTime(async ({ start }) => {
    const [one, two] = [start().dure, start().dure]
    await one.queue('mails').add('later', { delayMs: 60_000 })
    await using _first = await one.queue('mails').work(() => undefined)
    await using _second = await one.queue('mails').work(() => undefined)
    await one.lock('a', () => undefined)
    const [own, other] = [await one.metrics(), await two.metrics()]
    for (const each of [own, other])
      expect(each).toContain('dure_queue_jobs{queue="mails",state="delayed"} 1\n')
    expect(own.match(/^dure_workers.*/gm)).toEqual([
      'dure_workers{kind="queue",name="mails",state="running"} 2',
    ])
    expect(own).toContain('dure_locks_acquired_total 1\n')
    expect(other).toContain('dure_locks_acquired_total 0\n')
    expect(other).not.toContain('dure_workers')
  }))

test('an outage is reported after two seconds, without the gauges of the store', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure, store } = start()
    vi.spyOn(store, 'get').mockImplementation(async (_key, options) => {
      await sleep(runtime, options!.timeoutMs!)
      throw new DureError('timeout', 'no response')
    })
    const metrics = await dure.metrics()
    expect(metrics).toContain('\ndure_store_up 0\n')
    expect(metrics).toContain('\ndure_store_latency_seconds 2')
    expect(metrics).not.toContain('dure_locks{')
  }))

test('a slow collector stops at the deadline and is reported, and the others are kept', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
    const { dure, store } = start({ logger })
    await dure.queue('mails').add(1)
    const range = store.range.bind(store)
    vi.spyOn(store, 'range').mockImplementation(async function* (keys, options) {
      if (text(keys.from!).startsWith('+queue\0A')) await sleep(runtime, 3_000, options?.signal)
      yield* range(keys, options)
    } as typeof range)
    const startMs = runtime.clock.monotonicMs()
    const metrics = await dure.metrics({ timeoutMs: 2_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(2_100)
    expect(metrics.match(/^dure_collector_success.* 0$/gm)).toEqual([
      'dure_collector_success{collector="queues"} 0',
      'dure_collector_success{collector="schedules"} 0',
    ])
    expect(metrics).toContain('dure_locks{')
    expect(logger.warn.mock.calls).toEqual(
      Array(2).fill([expect.anything(), expect.stringContaining('raise timeoutMs')]),
    )
  }))

test('an aborted call rejects, and does not report an outage', () =>
  inVirtualTime(async ({ start }) => {
    await expect(start().dure.metrics({ signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: 'aborted',
    })
  }))

test('200 queues are reported in time when each scan takes 10 ms, and no series is repeated', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure, store } = start()
    for (let i = 0; i < 200; i++) await dure.queue(`q${i}`).add(1)
    for (let i = 0; i < 2; i++) await dure.topic('orders').subscribe('mail', () => undefined)
    const range = store.range.bind(store)
    vi.spyOn(store, 'range').mockImplementation(async function* (keys, options) {
      await sleep(runtime, 10, options?.signal)
      yield* range(keys, options)
    } as typeof range)
    const metrics = await dure.metrics()
    expect(metrics.match(/^dure_queue_dead_letters/gm)).toHaveLength(200)
    expect(metrics.match(/^dure_group_member_share/gm)).toHaveLength(1)
  }))
