import { expect, test } from 'vitest'
import type { Closable } from '../blocks/core/graceful-close.ts'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../blocks/core/testing/recording-logger.ts'
import type { Dure } from './dure.ts'

class PaperError extends Error {}
const fail = (): Promise<never> => Promise.reject(new PaperError('no paper'))

/** Each starts a worker that calls `handle` once. */
const workers: Record<string, (dure: Dure, handle: () => Promise<undefined>) => Promise<Closable>> = {
  leader: async (dure, handle) => dure.elect('e', handle),
  async job(dure, handle) {
    await dure.queue('q').add(1)
    return dure.queue('q').work(handle)
  },
  async batch(dure, handle) {
    await dure.queue('q').add(1)
    return dure.queue('q').workMany(handle, { size: 2 })
  },
  async subscriber(dure, handle) {
    const subscription = await dure.topic('t').subscribe('g', handle)
    await dure.topic('t').publish(1)
    return subscription
  },
  async projection(dure, handle) {
    await dure.topic('t').publish(1)
    return dure.projection('p', { from: dure.topic('t'), version: 1, handle }).run()
  },
  async step(dure, handle) {
    const saga = dure.saga('s', (steps) => steps.step('a', handle))
    await saga.start(1, { id: 'a' })
    return saga.work()
  },
  async compensation(dure, undo) {
    const saga = dure.saga('s', (steps) => steps.step('a', () => 1, { undo }).then(fail), {
      undoOn: [PaperError],
    })
    await saga.start(1, { id: 'a' })
    return saga.work()
  },
}

test.each(Object.keys(workers))('a %s can await its own close, and other callers still wait for it', (kind) =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const events: string[] = []
    const worker: Closable = await workers[kind]!(start().dure, async () => {
      await sleep(100)
      await worker.close()
      events.push('continued')
      await sleep(3_000)
      events.push('returned')
    })
    await eventually(async () => events, ['continued'])
    await worker.close()
    expect(events).toEqual(['continued', 'returned'])
  }),
)

test('the standby leads once a leader that closed its own candidate has returned', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const first: Closable = start().dure.elect('e', async () => {
      await first.close()
      await sleep(2_000)
    })
    await sleep(100)
    const second = start().dure.elect('e', () => {})
    await sleep(2_000)
    expect(second.isLeading).toBe(false)
    await sleep(2_000)
    expect(second.isLeading).toBe(true)
  }))

test.each(['its own worker without awaiting it', 'another worker'])(
  'when a handler closes %s, close waits for the other jobs',
  (which) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start()
      const queue = dure.queue<string>('q')
      let running: number | undefined
      const close = async (): Promise<void> => {
        await worker.close()
        running = (await queue.count()).running
      }
      const worker = await queue.work(({ data }) => (data === 'slow' ? sleep(5_000) : void close()), {
        concurrency: 2,
      })
      await queue.add('slow')
      await sleep(100)
      if (which === 'another worker') dure.elect('e', close)
      else await queue.add('close')
      await sleep(6_000)
      expect(running).toBe(0)
    }),
)

test('a leader and a handler that wait for each other to close are reported', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const queue = dure.queue('q')
    const candidate = await dure.elect('boss', async ({ signal }) => {
      await using _worker = await queue.work((): Promise<void> => candidate.close())
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
    })
    await queue.add(1)
    await sleep(15_000)
    expect(logger.events()).toContain('close-blocked')
  }))
