import { expect, test } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../blocks/core/testing/recording-logger.ts'
import { testDure } from '../proof/test-dure/test-dure.ts'
import type { Dure } from './dure.ts'

type Slow = () => Promise<void>

/** A schema whose validation takes as long as `slow`. */
const schemaOf = (slow: Slow) => ({
  schema: {
    '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => slow().then(() => ({ value })) },
  } as const,
})

/** Each makes one call that awaits `slow` before its last request to the store. */
const calls: Record<string, (dure: Dure, slow: Slow) => Promise<unknown>> = {
  lock: (dure, slow) => dure.lock('l', slow),
  transact: (dure, slow) => dure.transact((tx) => slow().then(() => tx.put(dure.keyspace('k'), 'a', 1))),
  'keyspace.put': (dure, slow) => dure.keyspace('k', schemaOf(slow)).put('a', 1),
  'queue.add': (dure, slow) => dure.queue('q', schemaOf(slow)).add(1),
  'queue.addMany': (dure, slow) => dure.queue('q', schemaOf(slow)).addMany([1, 2]),
  'topic.publish': (dure, slow) => dure.topic('t', schemaOf(slow)).publish(1),
  'saga.start': (dure, slow) => dure.saga('s', () => {}, schemaOf(slow)).start(1, { id: 'a' }),
  'eventStore.decide': (dure, slow) =>
    dure
      .eventStore('e', { initial: 0, evolve: (n: number) => n + 1 })
      .decide('a', () => slow().then(() => [{}])),
  'cache.getOrCompute': (dure, slow) =>
    dure.cache('c', { ttlMs: 60_000 }).getOrCompute('a', () => slow().then(() => 1)),
  'blobs.put': (dure, slow) =>
    dure.blobs('b').put(
      'a',
      (async function* () {
        await slow()
        yield new Uint8Array(10)
      })(),
    ),
}

test.each(Object.keys(calls))('close waits for %s, and no longer', (name) =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    const call = calls[name]!(dure, () => sleep(4_000))
    if (name === 'lock') await sleep(500)
    const startMs = runtime.clock.monotonicMs()
    await Promise.all([dure.close({ timeoutMs: 30_000 }), call])
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(15_000)
  }),
)

test('close lets a download finish', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    await dure.blobs('b').put('a', new Uint8Array(4 << 20))
    let closing: Promise<void> | undefined
    let sizeBytes = 0
    for await (const piece of (await dure.blobs('b').get('a'))!.stream()) {
      closing ??= dure.close({ timeoutMs: 30_000 })
      sizeBytes += piece.length
      await sleep(100)
    }
    await closing
    expect(sizeBytes).toBe(4 << 20)
  }))

test('the next holder of a lock starts only after the function of a closing client has returned', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [old, next] = [start().dure, start().dure]
    let isRunning = true
    const first = old.lock('bill', () => sleep(6_000).then(() => (isRunning = false)))
    await sleep(500)
    const [overlaps] = await Promise.all([
      next.lock('bill', () => isRunning),
      old.close({ timeoutMs: 30_000 }),
      first,
    ])
    expect(overlaps).toBe(false)
  }))

test('after its timeout, close releases the lock, aborts its signal and names the call', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const held = dure
      .lock('bill', ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)))
      .catch((error) => error.code)
    await sleep(500)
    await dure.close({ timeoutMs: 3_000 })
    expect(await held).toBe('lease-lost')
    expect(await start().dure.lock('bill', () => 'free', { waitMs: 0 })).toBe('free')
    expect(logger.entries.map(({ message }) => message)).toEqual([
      expect.stringContaining('after 3000 ms, and lose their store and their locks: 1 of lock'),
    ])
  }))

test('a call that still waits for a lock neither delays close nor starts its function', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    const run = (name: string) =>
      dure.lock('bill', () => sleep(1_500).then(() => name)).catch((error) => error.code)
    const calls = [run('first'), run('second')]
    await sleep(500)
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ timeoutMs: 30_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(2_000)
    expect(await Promise.all(calls)).toEqual(['first', 'closed'])
  }))

test('a dropped download does not delay close', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    await dure.blobs('b').put('a', new Uint8Array(4 << 20))
    await (await dure.blobs('b').get('a'))!.stream().getReader().read()
    await sleep(5_000)
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ timeoutMs: 30_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(1_000)
  }))

test('a second close without a timeout keeps the time that the first has given', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const locked = dure.lock('bill', () => sleep(6_000).then(() => 'done'))
    await sleep(500)
    const [result] = await Promise.all([locked, dure.close({ timeoutMs: 30_000 }), dure.close()])
    expect(result).toBe('done')
  }))

test('an instance deregisters on a stopped test clock', async () => {
  await using dure = await testDure()
  const service = dure.service('payments')
  await (await service.register({ url: 'http://127.0.0.1:1' }))[Symbol.asyncDispose]()
  expect(await service.instances()).toEqual([])
})
