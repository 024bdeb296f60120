import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { CallContext, currentCall } from '../../../src/blocks/service/call-context.ts'

/** Starts a worker with this handler, and returns a function that gives it work, if it needs any. */
type Start = (dure: Dure, handler: () => void) => Promise<(() => Promise<unknown>) | undefined>

const workers: Readonly<Record<string, Start>> = {
  async job(dure, handler) {
    const queue = dure.queue('q')
    await queue.work(handler)
    return () => queue.add(1)
  },
  async batch(dure, handler) {
    const queue = dure.queue('q')
    await queue.workMany(handler, { size: 5, waitMs: 100 })
    return () => queue.add(1)
  },
  async saga(dure, handler) {
    const saga = dure.saga('s', async (steps) => {
      handler()
      await steps.step('first', handler)
    })
    await saga.work()
    return () => saga.start(1, { id: 'a' })
  },
  async consumer(dure, handler) {
    const topic = dure.topic('t')
    await topic.subscribe('g', handler)
    return () => topic.publish(1)
  },
  async projection(dure, handle) {
    const from = dure.topic('t')
    await dure.projection('p', { from, version: 1, handle }).run()
    return () => from.publish(1)
  },
  schedule: async (dure, handler) => void dure.schedule('s', { everyMs: 1_000 }, handler),
  leader: async (dure, handler) => void dure.elect('e', handler),
}

test.for(Object.keys(workers))(
  'a %s inherits no context from the code that starts it or gives it work',
  (kind) =>
    inVirtualTime(async ({ start, runtime, sleep }) => {
      const tenant = new AsyncLocalStorage<string>()
      const seen = new Set<unknown>()
      const { dure } = start()
      const request = new CallContext(runtime.clock, { deadlineMs: 0 })
      await tenant.run('acme', () =>
        request.run(async () => {
          const feed = await workers[kind]!(dure, () => void seen.add(tenant.getStore()).add(currentCall()))
          for (let i = 0; i < 3; i++) await Promise.all([feed?.(), sleep(2_000)])
        }),
      )
      expect([...seen]).toEqual([undefined])
    }),
)
