import { expect, test, vi } from 'vitest'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import { collect } from '../../../proof/workloads/testing/collect.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { Event } from '../event.ts'

const never = (): Promise<never> => new Promise(() => {})

test('a handler that hangs uses up its attempts, and frees its key', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const topic = dure.topic<string>('t', { key: () => 'k' })
    const events: Event<string>[] = []
    const handle = (event: Event<string>) =>
      events.push(event) && event.data === 'hangs' ? never() : undefined
    await topic.subscribe('g', handle, { timeoutMs: 500, attempts: 2 })
    for (const data of ['hangs', 'next']) await topic.publish(data)
    await eventually(
      async () => events.map(({ data, attempt }) => data + attempt),
      ['hangs1', 'hangs2', 'next1'],
    )
    expect(events.map(({ signal }) => signal.reason?.code)).toEqual(['timeout', 'timeout', undefined])
    expect(await collect(topic.deadLetters('g'))).toMatchObject([
      { attempts: 2, error: expect.stringContaining('timeoutMs of 500 ms') },
    ])
  }))

test.each(['confirm', 'holding'])(
  'the store refuses a commit (%s) that was in flight at the timeout',
  (how) =>
    inVirtualTime(async ({ start, eventually }) => {
      const { dure, store } = start()
      const [topic, effects] = [dure.topic('t'), dure.keyspace<number>('effects')]
      const [retried, refused] = [withResolvers<void>(), withResolvers<unknown>()]
      const handle = async (event: Event<unknown>): Promise<void> => {
        if (event.attempt === 1) {
          vi.spyOn(store, 'commit').mockImplementationOnce((sent) =>
            retried.promise.then(() => store.commit(sent)),
          )
          const written = dure.transact(
            (tx) => {
              tx.put(effects, 'late', 1)
              if (how === 'confirm') tx.confirm(event)
            },
            { timeoutMs: 60_000, ...(how === 'holding' && { holding: event }) },
          )
          return written.then(refused.resolve, refused.resolve)
        }
        retried.resolve()
        await refused.promise
        await dure.transact((tx) => tx.put(effects, 'retry', event.attempt), { holding: event })
      }
      await topic.publish(1)
      await topic.subscribe('g', handle, { timeoutMs: 500 })
      expect(await refused.promise).toMatchObject({ code: 'lease-lost' })
      await eventually(async () => (await effects.get('retry')).value, 2)
      expect((await effects.get('late')).exists).toBe(false)
    }),
)

test('a timeout does not disturb the other events, and does not repeat an event that was confirmed', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const topic = dure.topic<number>('t')
    const handle = vi.fn(async (event: Event<number>) => {
      if (event.data % 3 === 0) return never()
      await sleep(400)
      await dure.transact((tx) => tx.confirm(event))
      if (event.data % 3 === 1) return never()
    })
    await topic.subscribe('g', handle, { timeoutMs: 500, concurrency: 60, attempts: 1 })
    for (let i = 0; i < 60; i++) await Promise.all([topic.publish(i), sleep(10)])
    await sleep(5_000)
    expect(handle).toHaveBeenCalledTimes(60)
    expect(await topic.groups()).toMatchObject([{ events: 0, deadLetters: 20 }])
  }))

test('backoffMs, retryInMs and snoozeMs choose the delays, and a snooze is not a failure', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    const logger = recordingLogger()
    const topic = start({ logger }).dure.topic('t')
    const verdicts = [{ snoozeMs: 90_000 }, { snoozeMs: 5 }, 'retry', { retryInMs: 7_000 }, 'retry'] as const
    const calls: (readonly [attempt: number, afterMs: number])[] = []
    let lastMs: number | undefined
    const handle = ({ attempt }: Event<unknown>): never => {
      const nowMs = runtime.clock.monotonicMs()
      calls.push([attempt, Math.round(nowMs - (lastMs ?? nowMs))])
      lastMs = nowMs
      throw new Error(`call ${calls.length}`)
    }
    await topic.publish(1)
    await topic.subscribe('g', handle, {
      attempts: 4,
      backoffMs: (n) => 100 * n,
      onError: () => verdicts[calls.length - 1],
    })
    await sleep(120_000)
    expect(calls.join(' ')).toBe('1,0 1,90000 1,5 2,100 3,7000 4,300')
    expect(logger.events()).toEqual(['event-failed', 'event-failed', 'event-failed', 'dead-letter'])
    expect(await collect(topic.deadLetters('g'))).toMatchObject([{ firstError: 'call 3', error: 'call 6' }])
  }))

test('the next member keeps to a delay that onError has chosen', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const topic = start().dure.topic('t')
    await topic.publish(1)
    const first = await topic.subscribe('g', () => Promise.reject(new Error('429')), {
      onError: () => ({ retryInMs: 30_000 }),
    })
    await sleep(1_000)
    await first.close()
    const attempts: number[] = []
    await start()
      .dure.topic('t')
      .subscribe('g', ({ attempt }) => attempts.push(attempt))
    await sleep(28_000)
    expect(attempts).toEqual([])
    await sleep(2_000)
    expect(attempts).toEqual([2])
  }))

test.each([{ timeoutMs: 0 }, { timeoutMs: '5' }, { backoffMs: -1 }])(
  '%o is refused, and creates no group',
  (options) =>
    inVirtualTime(async ({ start }) => {
      const topic = start().dure.topic('t')
      await expect(topic.subscribe('g', () => {}, options as never)).rejects.toMatchObject({
        code: 'invalid',
      })
      expect(await topic.groups()).toEqual([])
    }),
)
