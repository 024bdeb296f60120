import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const externalLog = () =>
  Object.assign(new ReferenceEventLog({ partitions: 3 }), { [Symbol.asyncDispose]: async () => {} })

test.for(['the store', 'an external log'])("upTo('end') includes each decision, with topics in %s", (where) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start(where === 'the store' ? {} : { events: externalLog() })
    const from = dure.eventStore('carts', { initial: 0, evolve: (count, _: string) => count + 1 })
    const open = dure.projection<string, boolean>('open', {
      from,
      version: 1,
      handle: ({ key }, view) => sleep(20).then(() => view.put(key, true)),
    })
    await open.run()
    await open.upTo('end')
    expect((await open.get('cart-0')).exists).toBe(false)
    for (let i = 0; i < 20; i++) {
      await from.decide(`cart-${i}`, () => ['added'])
      await open.upTo('end', { waitMs: 1_000 })
      expect((await open.get(`cart-${i}`)).exists).toBe(true)
    }
    await open.upTo('end', { waitMs: 0 })
  }),
)

test("upTo('end') waits for the outbox and for every partition, and says which is missing", () =>
  inVirtualTime(async ({ start }) => {
    const events = externalLog()
    const { dure } = start({ events, logger: recordingLogger() })
    const from = dure.topic<string>('orders', { key: (id) => id })
    const seen = dure.projection<string, boolean>('seen', {
      from,
      version: 1,
      handle: ({ data }, view) => view.put(data, true),
    })
    await seen.run()
    await seen.upTo('end')
    const ids = ['a', 'b', 'c', 'd', 'e']
    const down = new DureError('unavailable', 'no broker', { retryable: true })
    const append = vi.spyOn(events, 'append').mockRejectedValue(down)
    await dure.transact((tx) => {
      for (const id of ids) tx.publish(from, id)
    })
    await expect(seen.upTo('end', { waitMs: 1_000 })).rejects.toThrow('still wait in the outbox')
    append.mockRestore()
    await seen.upTo('end', { waitMs: 30_000 })
    for (const id of ids) expect((await seen.get(id)).exists).toBe(true)

    vi.spyOn(events, 'extent').mockResolvedValue({ start: [0, 0, 0], end: [0, Infinity, 0] })
    await expect(seen.upTo('end', { waitMs: 1_000 })).rejects.toThrow('its partition 1 has no leader')
  }))

test("upTo('end') honours waitMs and its signal while the log does not respond", () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const events = externalLog()
    const { dure } = start({ events })
    const seen = dure.projection('seen', { from: dure.topic('orders'), version: 1, handle() {} })
    vi.spyOn(events, 'extent').mockReturnValue(new Promise(() => {}))
    const startMs = runtime.clock.monotonicMs()
    await expect(seen.upTo('end', { waitMs: 2_000 })).rejects.toThrow('its log does not respond')
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(3_500)

    const controller = new AbortController()
    const waiting = seen.upTo('end', { signal: controller.signal }).catch((error: unknown) => error)
    await sleep(500)
    controller.abort()
    expect(await waiting).toMatchObject({ code: 'aborted' })
  }))
