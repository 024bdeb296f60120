import { expect, test } from 'vitest'
import { sleep as sleepUnlessAborted } from '../core/block-context.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { CallContext, currentCall } from './call-context.ts'
import { keysOfRequest } from './derived-keys.ts'
import { ResiliencePolicy } from './resilience-policy.ts'

test('successes that take longer than restMs close the breaker under steady traffic', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const states: string[] = []
    const run = (isDown: boolean) => (isDown ? Promise.reject(new Error('down')) : sleep(2_000))
    const policy = new ResiliencePolicy(runtime, run, {
      restMs: 1_000,
      callsMin: 1,
      onBreaker: (state) => states.push(state),
    })
    for (let i = 0; i < 40; i++) {
      void policy.call([i === 0])
      await sleep(100)
    }
    expect(states).toEqual(['open', 'half-open', 'closed'])
  }))

test('a burst opens neither the breaker of the guard that queues it, nor that of a nested guard', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const inner = new ResiliencePolicy(runtime, () => sleep(3_000).then(() => 'page'), {})
    const outer = new ResiliencePolicy(runtime, () => inner.call([]).then(() => sleep(1)), {})
    await Promise.all(Array.from({ length: 200 }, () => outer.call([])))
    expect(await Promise.all([outer.call([]), inner.call([])])).toEqual([
      { value: undefined },
      { value: 'page' },
    ])
  }))

test('a dependency that hangs opens the breaker, even if most calls were queued', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const states: string[] = []
    const hang = () => sleepUnlessAborted(runtime, 60_000, currentCall()!.signal)
    const policy = new ResiliencePolicy(runtime, hang, {
      concurrency: 2,
      onBreaker: (state) => states.push(state),
    })
    for (let i = 0; i < 80; i++) {
      void policy.call([])
      await sleep(100)
    }
    expect(states).toEqual(['open'])
  }))

test('a function that ignores its timeout keeps its slot until it returns', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const started: number[] = []
    const run = (id: number) => sleep(started.push(id) > 2 ? 1 : 60_000)
    const policy = new ResiliencePolicy(runtime, run, { concurrency: 2, timeoutMs: 100 })
    for (let id = 0; id < 11; id++) await policy.call([id])
    const message = expect.stringContaining('2 calls have timed out and not returned')
    expect(await policy.call([11])).toMatchObject({ error: { code: 'timeout', outcome: 'failed', message } })
    await sleep(60_000)
    await policy.call([12])
    expect(started).toEqual([0, 1, 12])
  }))

test('work that a guarded function leaves behind is free of its deadline', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const inner = new ResiliencePolicy(runtime, () => Math.round(currentCall()!.leftMs), {})
    let later: Promise<unknown> | undefined
    await new ResiliencePolicy(
      runtime,
      () => void (later = sleep(9_000).then(() => inner.call([]))),
      {},
    ).call([])
    expect(await later).toEqual({ value: 5_000 })
  }))

test.for([
  [300, []],
  [60_000, ['open']],
] as const)(
  'behind the queue of a nested call, a dependency that takes %i ms causes the states %j',
  ([delayMs, expected]) =>
    inVirtualTime(async ({ runtime, sleep }) => {
      const states: string[] = []
      const inner = new ResiliencePolicy(runtime, () => sleep(delayMs), { concurrency: 2 })
      const outer = new ResiliencePolicy(runtime, () => inner.call([]).then(() => sleep(1)), {
        timeoutMs: 1_000,
        onBreaker: (state) => states.push(state),
      })
      await Promise.all(Array.from({ length: 50 }, () => outer.call([])))
      expect(states).toEqual(expected)
    }),
)

test('an error for which isFailure throws counts as a failure', () =>
  inVirtualTime(async ({ runtime }) => {
    const error = new Error('no response')
    const isFailure = (thrown: unknown) => (thrown as { response: Response }).response.status >= 500
    const policy = new ResiliencePolicy(runtime, () => Promise.reject(error), { callsMin: 1, isFailure })
    expect(await policy.call([])).toEqual({ error, kind: 'failure' })
    expect(await policy.call([])).toMatchObject({ kind: 'refused' })
  }))

test('callers whose deadlines are shorter than a healthy call do not open the breaker', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    const policy = new ResiliencePolicy(runtime, () => sleep(300), {})
    await policy.call([])
    const request = new CallContext(runtime.clock, {
      deadlineMs: runtime.clock.monotonicMs() + 100,
    })
    await request.run(() => Promise.all(Array.from({ length: 25 }, () => policy.call([]))))
    expect(await policy.call([])).toEqual({ value: undefined })
  }))

test('calls that only class instances distinguish are reported', () =>
  inVirtualTime(async ({ runtime }) => {
    const logger = recordingLogger()
    const policy = new ResiliencePolicy({ ...runtime, logger }, (..._: unknown[]) => 1, {})
    class Order {}
    const request = new CallContext(runtime.clock, {
      deadlineMs: Infinity,
      deriveKey: keysOfRequest('k'),
    })
    for (const id of [1, 2]) await request.run(() => policy.call([new Order(), id]))
    expect(logger.events()).toEqual([])
    await request.run(() => policy.call([new Order(), 2]))
    expect(logger.events()).toEqual(['ambiguous-key'])
  }))
