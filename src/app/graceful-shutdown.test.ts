import { expect, test, vi } from 'vitest'
import type { Claim } from '../blocks/core/claim/claim.ts'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../blocks/core/testing/recording-logger.ts'

const never = (): Promise<never> => new Promise(() => {})

test.each(['subscription', 'dure'])(
  'closing the %s finishes quick events, and releases the others uncounted',
  (what) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const logger = recordingLogger()
      const { dure } = start({ logger })
      const topic = dure.topic<string>('t')
      const signals = new Map<string, AbortSignal>()
      const onError = vi.fn()
      const subscription = await topic.subscribe(
        'g',
        ({ data, signal }) => (signals.set(data, signal) && data === 'quick' ? sleep(1_000) : never()),
        { concurrency: 2, attempts: 1, onError },
      )
      for (const data of ['hangs', 'quick', 'waits']) await Promise.all([topic.publish(data), sleep(100)])
      const startMs = runtime.clock.monotonicMs()
      await (what === 'dure' ? dure : subscription).close({ timeoutMs: 3_000 })
      await subscription.ended
      expect(runtime.clock.monotonicMs() - startMs).toBeCloseTo(3_000, -2)
      expect([...signals.keys()]).toEqual(['hangs', 'quick'])
      expect(signals.get('hangs')!.reason).toMatchObject({ code: 'closed' })
      const seen: string[] = []
      await start()
        .dure.topic<string>('t')
        .subscribe('g', ({ data, attempt }) => seen.push(data + attempt))
      await sleep(100)
      expect(seen).toEqual(['hangs1', 'waits1'])
      expect(onError).not.toHaveBeenCalled()
      expect(logger.events()).toEqual(['close-timed-out'])
    }),
)

test('a leader that ignores its signal is fenced off after the timeout', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    let leadership: Claim | undefined
    const first = dure.elect('e', (lead) => (leadership = lead) && never())
    await sleep(100)
    const second = start().dure.elect('e', () => {})
    await expect(first.close({ timeoutMs: -1 })).rejects.toMatchObject({ code: 'invalid' })
    expect(first.isLeading).toBe(true)
    const closed = first.close({ timeoutMs: 1_000 })
    await sleep(900)
    expect([leadership!.signal.aborted, second.isLeading]).toEqual([true, false])
    await Promise.all([closed, sleep(200)])
    expect(second.isLeading).toBe(true)
    await expect(dure.transact(() => {}, { holding: leadership! })).rejects.toMatchObject({
      code: 'lease-lost',
    })
  }))

test('a projection whose handler hangs passes to another process after the timeout', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [stuck, healthy] = [never, () => {}].map((handle) => {
      const { dure } = start()
      return dure.projection('p', { from: dure.topic('t'), version: 1, handle })
    })
    const { cursor } = await start().dure.topic('t').publish(1)
    const running = await stuck!.run()
    await sleep(100)
    await healthy!.run()
    await running.close({ timeoutMs: 200 })
    await healthy!.upTo(cursor, { waitMs: 500 })
  }))

test('dure.close does not wait for workers that are idle, wait for their signal, or have failed', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    const topic = dure.topic('t')
    await topic.publish(1)
    await topic.subscribe('idle', () => {})
    await topic.subscribe('retries', () => Promise.reject(new Error('later')), { backoffMs: 60_000 })
    await dure.projection('p', { from: topic, version: 1, handle: () => {} }).run()
    for (let i = 0; i < 2; i++)
      dure.elect('e', ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)))
    dure.elect('fails', () => Promise.reject(new Error('bug')))
    await sleep(1_000)
    const startMs = runtime.clock.monotonicMs()
    await dure.close()
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(50)
  }))
