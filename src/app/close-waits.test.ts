import { expect, test } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../blocks/core/testing/recording-logger.ts'
import { CallContext } from '../blocks/service/call-context.ts'
import { internal } from '../foundation/internal.ts'
import { testDure } from '../proof/test-dure/test-dure.ts'
import type { Dure } from './dure.ts'

type Handle = () => Promise<undefined>

/** Each starts work that calls `handle` within two seconds. */
const kinds: Record<string, (dure: Dure, handle: Handle) => Promise<unknown>> = {
  job: (dure, handle) => Promise.all([dure.queue('q').add(1), dure.queue('q').work(handle)]),
  async event(dure, handle) {
    await dure.topic('t').subscribe('g', handle)
    await dure.topic('t').publish(1)
  },
  async step(dure, handle) {
    const saga = dure.saga('s', (steps) => steps.step('a', handle))
    await Promise.all([saga.start(1, { id: 'a' }), saga.work()])
  },
  schedule: async (dure, handle) => void dure.schedule('s', { everyMs: 1_000 }, handle),
  leader: async (dure, handle) => void dure.elect('e', handle),
  lock: async (dure, handle) => void dure.lock('l', handle).catch(() => {}),
}
const names = Object.keys(kinds)

test.each(names)('close() waits for a %s of 20 seconds, and no longer', (kind) =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    let endedMs = Number.NaN
    await kinds[kind]!(dure, () => sleep(20_000).then(() => void (endedMs = runtime.clock.monotonicMs())))
    await sleep(2_000)
    await dure.close()
    expect(runtime.clock.monotonicMs() - endedMs).toBeLessThan(1_000)
    expect(logger.events()).toEqual([])
  }),
)

test.each(names)('close() gives up on a %s after 25 seconds, and logs that', (kind) =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await kinds[kind]!(dure, () => new Promise(() => {}))
    await sleep(2_000)
    const startMs = runtime.clock.monotonicMs()
    await dure[Symbol.asyncDispose]()
    expect(Math.round((runtime.clock.monotonicMs() - startMs) / 1_000)).toBe(25)
    expect(logger.events()).toEqual(['close-timed-out'])
  }),
)

test.each(names)('a %s can await dure.close(), and is not cut off', (kind) =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    let returns = 0
    await kinds[kind]!(dure, async () => {
      await sleep(100)
      await dure.close()
      returns++
    })
    await sleep(5_000)
    expect(returns).toBe(1)
    await expect(dure.cursor()).rejects.toMatchObject({ code: 'closed' })
    expect(logger.events()).toEqual([])
  }),
)

test('a handler that closes another client waits for all of that shutdown', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [{ dure }, other] = [start(), start()]
    const events: string[] = []
    await kinds.job!(other.dure, () => sleep(9_000).then(() => void events.push('job')))
    await sleep(500)
    await kinds.leader!(dure, () => other.dure.close().then(() => void events.push('closed')))
    await sleep(20_000)
    expect(events).toEqual(['job', 'closed'])
  }))

test('a job of four seconds runs once, although its client closes and another works', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [old, next] = [start().dure, start().dure]
    let starts = 0
    const pay = () => {
      starts++
      return sleep(4_000)
    }
    await old.queue('payouts').work(pay, { attempts: 1 })
    const { id } = await old.queue('payouts').add(7)
    await sleep(100)
    await next.queue('payouts').work(pay, { attempts: 1 })
    await old.close()
    await next.queue('payouts').result(id)
    expect(starts).toBe(1)
  }))

test.for(['reachable', 'unreachable'])(
  'idle workers and waiters do not delay close() on a store that is %s',
  (state) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const [{ dure, kill }, other] = [start(), start()]
      for (const begin of Object.values(kinds)) await begin(dure, async () => {})
      void other.dure.lock('held', () => sleep(3_600_000))
      dure.elect('waits', ({ signal }) => new Promise((end) => signal.addEventListener('abort', end)))
      const job = await dure.queue('unserved').add(1)
      const run = await dure.saga('unserved', () => {}).start(1, { id: 'a' })
      const watch = Array.fromAsync(dure.queue('unserved').get(job.id).watch())
      void Promise.allSettled([job.result(), run.result(), watch, dure.lock('held', () => {})])
      await sleep(3_500)
      if (state === 'unreachable') kill()
      const startMs = runtime.clock.monotonicMs()
      await dure.close()
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(state === 'reachable' ? 500 : 7_000)
    }),
)

test('a worker without running handlers waits only briefly for a store that does not respond', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    await kinds.event!(dure, async () => {})
    await sleep(3_000)
    store.commit = () => new Promise(() => {})
    const startMs = runtime.clock.monotonicMs()
    await dure.close()
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(7_000)
  }))

test('a request that awaits a result delays close() by two seconds, and gets the error closed', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    const job = await dure.queue('unserved').add(1)
    const route = new CallContext(runtime.clock, { deadlineMs: Infinity }).run(() => job.result())
    const request = dure[internal].context
      .monitor!.calls.track('incoming request', route)
      .catch(({ code }) => code)
    await sleep(500)
    const startMs = runtime.clock.monotonicMs()
    await dure.close()
    expect(Math.round((runtime.clock.monotonicMs() - startMs) / 1_000)).toBe(2)
    expect(await request).toBe('closed')
  }))

test('testDure closes in virtual time, also from a handler', async () => {
  const events: string[] = []
  {
    await using dure = await testDure()
    await kinds.job!(dure, async () => {
      await dure.close()
      await dure.sleep(10_000)
      events.push('returned')
    })
    await dure.advance(100)
  }
  expect(events).toEqual(['returned'])
})
