import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'

/** Starts a process whose commits and single reads take 50 ms. */
function startSlow({ start, sleep }: Processes) {
  const { dure, store } = start()
  const [commit, get] = [store.commit.bind(store), store.get.bind(store)]
  store.commit = (...args) => sleep(50).then(() => commit(...args))
  store.get = (...args) => sleep(50).then(() => get(...args))
  return dure
}

test.for([0, 1, 60, 120])('waitMs %i acquires a free lock, and reports a held one as taken', (waitMs) =>
  inVirtualTime(async (processes) => {
    const { start, sleep } = processes
    const dure = startSlow(processes)
    const attempt = () => dure.lock('a', () => 'acquired', { waitMs }).catch(({ code }) => code)
    expect(await attempt()).toBe('acquired')
    const held = start().dure.lock('a', () => sleep(1_000))
    await sleep(10)
    expect(await attempt()).toBe('not-acquired')
    // After this wait, the process acquires even the free lock through its queue.
    await Promise.all([held, dure.lock('a', () => {})])
    expect(await attempt()).toBe('acquired')
  }),
)

test.for([
  { waitMs: 20, endsMs: 2_000 },
  { waitMs: 3_000, endsMs: 3_000 },
])('an unresponsive store is a timeout for every local caller (waitMs $waitMs)', ({ waitMs, endsMs }) =>
  inVirtualTime(async ({ start, sleep, runtime: { clock } }) => {
    const { dure, store } = start()
    store.lease = () => new Promise(() => {})
    const startedMs = clock.monotonicMs()
    const attempt = () => dure.lock('a', () => 1, { waitMs }).catch((error) => error)
    const calls = [attempt(), sleep(10).then(attempt)]
    await calls[0]
    expect(clock.monotonicMs() - startedMs).toBeCloseTo(endsMs, -2)
    const message = `did not get the lock "a" within ${waitMs} ms: the store did not respond`
    for (const call of calls)
      expect(await call).toMatchObject({ code: 'timeout', outcome: 'failed', message })
  }),
)

test('a timeout reports the last error of the store', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const cause = new DureError('unavailable', 'the disk is stalled', { retryable: true })
    store.lease = () => Promise.reject(cause)
    await expect(dure.lock('a', () => 1, { waitMs: 20 })).rejects.toMatchObject({
      code: 'timeout',
      message: expect.stringMatching(/within 20 ms: .*the disk is stalled/),
      cause,
    })
  }))

test('a signal still aborts a call whose waitMs has passed', () =>
  inVirtualTime(async (processes) => {
    const controller = new AbortController()
    processes.runtime.timer(20, () => controller.abort())
    const call = startSlow(processes).lock('a', () => 1, { waitMs: 1, signal: controller.signal })
    await expect(call).rejects.toMatchObject({ code: 'aborted' })
  }))

test.for([4, 7])('%i concurrent attempts without waiting take all four permits', (length) =>
  inVirtualTime(async (processes) => {
    const attempts = Array.from({ length }, () =>
      startSlow(processes)
        .lock('a', () => processes.sleep(5_000), { permits: 4, waitMs: 0 })
        .catch(({ code }) => code),
    )
    expect((await Promise.all(attempts)).filter(Boolean)).toEqual(Array(length - 4).fill('not-acquired'))
  }),
)

test('an attempt without waiting acquires a free lock while another call fences the session', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    await dure.lock('a', () => {})
    const commit = store.commit.bind(store)
    store.commit = (...args) => sleep(50).then(() => commit(...args))
    const attempt = dure.lock('a', () => 'acquired', { waitMs: 0 })
    await sleep(10)
    store.commit = () => {
      store.commit = commit
      return Promise.reject(new DureError('timeout', 'no response', { outcome: 'unknown' }))
    }
    await expect(dure.lock('b', () => {}, { waitMs: 0 })).rejects.toMatchObject({ code: 'timeout' })
    expect(await attempt).toBe('acquired')
  }))

test('a request with other permits does not fail the waiters ahead of it', () =>
  inVirtualTime(async (processes) => {
    const hold = (permits: number) =>
      startSlow(processes)
        .lock('a', () => processes.sleep(5_000), { permits })
        .catch(({ code }) => code)
    const earlier = [2, 2, 2].map(hold)
    await processes.sleep(1_000)
    expect(await Promise.all([hold(3), processes.sleep(20).then(() => hold(3))])).toEqual([
      'invalid',
      'invalid',
    ])
    expect((await Promise.all(earlier)).filter(Boolean)).toEqual([])
  }))

test('a burst of attempts without waiting does not flood the queue of a semaphore', () =>
  inVirtualTime(async (processes) => {
    const dure = startSlow(processes)
    const commit = vi.spyOn(dure.store, 'commit')
    for (let burst = 0; burst < 2; burst++) {
      const attempts = Array.from({ length: 100 }, () =>
        dure.lock('a', () => processes.sleep(5_000), { permits: 4, waitMs: 0 }).catch(({ code }) => code),
      )
      expect((await Promise.all(attempts)).filter(Boolean)).toEqual(Array(96).fill('not-acquired'))
    }
    expect(commit.mock.calls.flatMap(([{ operations }]) => operations).length).toBeLessThan(300)
  }))
