import { expect, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { usageKey } from './limiter-rows.ts'
import { decide, perSecondLimit, type Usage } from './sliding-window.ts'

const RATE = { count: 3, perMs: 60_000 }

test('a key may take its count at once, and each unit returns after perMs', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const api = dure.limiter('api', RATE)
    expect(await api.take('a')).toEqual({ isAllowed: true, remaining: 2, retryAfterMs: 0 })
    await sleep(10_000)
    expect(await api.take('a', { cost: 2 })).toMatchObject({ isAllowed: true, remaining: 0 })
    const [one, two] = [await api.take('a'), await api.take('a', { cost: 2 })]
    expect([one, two].map(({ retryAfterMs }) => Math.round(retryAfterMs / 1_000))).toEqual([50, 60])
    expect((await api.take('b')).isAllowed).toBe(true)
    await sleep(one.retryAfterMs - 50)
    expect((await api.take('a')).isAllowed).toBe(false)
    await sleep(100)
    expect(await api.take('a')).toMatchObject({ isAllowed: true, remaining: 0 })
    await api.reset('a')
    expect(await api.take('a', { cost: 0 })).toMatchObject({ isAllowed: true, remaining: 3 })
    await sleep(20_000)
    expect((await store.get(usageKey('api', 'b'))).exists).toBe(false)
  }))

test.for([5, 64, 65, 1_000])('no period has more than a count of %i, and the row stays small', (count) => {
  const rate = { count, perMs: 10_000 }
  const allowed: number[] = []
  let usage: Usage = []
  let entries = 0
  for (let nowMs = 0; nowMs < 60_000; nowMs += 1 + ((nowMs * 7) % 11)) {
    const next = decide(usage, rate, 1, nowMs)
    if (next.allowance.isAllowed) allowed.push(nowMs)
    usage = next.usage
    entries = Math.max(entries, usage.length)
  }
  expect(entries).toBeLessThanOrEqual(65)
  expect(allowed.filter((atMs, i) => i >= count && atMs - allowed[i - count]! < rate.perMs)).toEqual([])
  expect(allowed.length).toBeGreaterThan(5.5 * count)
})

test.for([0.5, 15, 1_000])(
  'a limit of %d per second charges each call the time that its cost is worth',
  (perSecond) => {
    const limit = perSecondLimit(perSecond, 4_000)
    expect(limit.count).toBe(4 * perSecond)
    for (const cost of [1, 2, limit.count]) {
      const { usage } = decide([], limit, cost, 0)
      const worthMs = (cost * 1_000) / perSecond
      expect(decide(usage, limit, 1, worthMs - 0.01).allowance).toEqual({
        isAllowed: false,
        remaining: 0,
        retryAfterMs: 1,
      })
      const next = decide(usage, limit, limit.count, worthMs + 0.01)
      expect([next.allowance.isAllowed, next.usage.length]).toEqual([true, 1])
    }
  },
)

test('jobs run with the highest perSecond that is accepted', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [limit, handler] = [{ perSecond: Number.MAX_VALUE }, vi.fn()]
    const queue = start().dure.queue<number>('calls', { key: () => 'a', perKey: limit })
    await queue.addMany([1, 2, 3])
    await using _worker = await queue.work(handler, limit)
    await sleep(100)
    expect(handler).toHaveBeenCalledTimes(3)
  }))

test('simultaneous calls share one commit, also through different objects, and refusals write nothing', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const commit = vi.spyOn(store, 'commit')
    const burst = () =>
      Promise.all(
        Array.from({ length: 150 }, () => dure.limiter('api', { count: 100, perMs: 60_000 }).take('a')),
      )
    expect((await burst()).findIndex(({ isAllowed }) => !isAllowed)).toBe(100)
    expect((await burst()).some(({ isAllowed }) => isAllowed)).toBe(false)
    expect(commit).toHaveBeenCalledTimes(1)
  }))

test('a transaction takes units only if it commits, and sees its own calls', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const api = dure.limiter('api', RATE)
    const failing = dure.transact(async (tx) => {
      await api.take('a', { tx })
      throw new Error('no')
    })
    await expect(failing).rejects.toThrow('no')
    const answers = await dure.transact((tx) => Promise.all([1, 2, 3, 4].map(() => api.take('a', { tx }))))
    expect(answers.map(({ isAllowed }) => isAllowed)).toEqual([true, true, true, false])
    expect((await api.take('a')).isAllowed).toBe(false)
    await expect(start().dure.transact((tx) => api.take('a', { tx }))).rejects.toThrow('another store')
  }))

test('a call that gives up reports whether it may have taken units, and the other calls continue', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const api = dure.limiter('api', RATE)
    vi.spyOn(store, 'commit').mockImplementationOnce(async () => {
      await sleep(1_000)
      throw new DureError('unavailable', 'down')
    })
    const sent = api.take('a', { timeoutMs: 500 }).catch((error: unknown) => error)
    await sleep(100)
    const queued = api.take('a', { timeoutMs: 100 }).catch((error: unknown) => error)
    expect(await api.take('a')).toMatchObject({ isAllowed: true, remaining: 2 })
    expect([await sent, await queued]).toMatchObject([
      { code: 'timeout', outcome: 'unknown', retryable: false },
      { code: 'timeout', outcome: 'failed', retryable: true },
    ])
  }))

test('bad input is refused, and a malformed row affects only its key', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    for (const options of [
      undefined,
      {},
      { ...RATE, count: 0.5 },
      { ...RATE, perMs: '1' },
      { max: 1, perMs: 1 },
    ])
      expect(() => dure.limiter('api', options as never)).toThrow(
        expect.objectContaining({ code: 'invalid' }),
      )
    const api = dure.limiter('api', RATE)
    for (const [key, options] of [
      [7],
      [''],
      ['a', 2],
      ['a', { cost: 4 }],
      ['a', { cost: -1 }],
      ['a', { count: 2 }],
    ])
      await expect(api.take(key as never, options as never)).rejects.toMatchObject({ code: 'invalid' })
    await store.put(usageKey('api', 'b'), utf8('{}'))
    await expect(api.take('b')).rejects.toMatchObject({ code: 'corrupt' })
    expect((await api.take('a')).remaining).toBe(2)
  }))

test.for(['directly', 'in a transaction'])(
  'a clock that is an hour ahead does not block a process that takes %s',
  (how) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const clock = { ...runtime.clock, wallMs: () => runtime.clock.wallMs() + 3_600_000 }
      const ahead = new Dure(start().store, { ...runtime, clock }).limiter('api', RATE)
      const { dure } = start()
      const api = dure.limiter('api', RATE)
      const take = () => (how === 'directly' ? api.take('a') : dure.transact((tx) => api.take('a', { tx })))
      await ahead.take('a')
      const allowedAt: number[] = []
      for (let second = 0; second < 180; second += 7) {
        const { isAllowed, retryAfterMs } = await take()
        if (isAllowed) allowedAt.push(second)
        expect(retryAfterMs).toBeLessThanOrEqual(RATE.perMs)
        await sleep(7_000)
      }
      expect(allowedAt).toEqual([0, 7, 63, 70, 77, 126, 133, 140])
      expect((await ahead.take('a')).isAllowed).toBe(false)
    }),
)

test('two periods under one name are reported once', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    for (const perMs of [1_000, 60_000, 1_000]) await dure.limiter('api', { count: 5, perMs }).take('alice')
    expect(logger.events()).toEqual(['limits-changed'])
  }))
