import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { countReads } from '../../../src/blocks/core/testing/store-traffic.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { range } from '../../support/virtual-dure.ts'

const TEXT = 'x'.repeat(200)
/** About the stored size of one event with `TEXT`. */
const EVENT_BYTES = 270

interface Order {
  readonly id: number
  readonly text: string
}

test.for([10_000, 50_000])('a backlog of %i events with few keys is read only a few times', (count) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const orders = dure.topic<Order>('orders', { key: ({ id }) => `k${id % 50}` })
    for (let from = 0; from < count; from += 1_000)
      await Promise.all(range(1_000).map((i) => orders.publish({ id: from + i, text: TEXT })))
    const reads = countReads(store)
    let handled = 0
    await orders.subscribe('billing', () => sleep(20).then(() => handled++), { concurrency: 50 })
    while (handled < count) await sleep(1_000)
    expect(reads.bytes).toBeLessThan(4 * count * EVENT_BYTES)
  }),
)

test.for([100, 800])(
  'replaying %i dead letters reads each of them a few times, and keeps their order',
  (count) =>
    inVirtualTime(async ({ start, sleep }) => {
      const join = async () => {
        const { dure, store } = start({ logger: recordingLogger() })
        await dure.topic<number>('orders').subscribe('billing', handle, { attempts: 1 })
        return store
      }
      let isFixed = false
      const handled: number[] = []
      const handle = async ({ data }: { readonly data: number }) => {
        if (!isFixed) throw new Error('bug')
        await sleep(20 + (data % 7))
        handled.push(data)
      }
      const orders = start().dure.topic<number>('orders', { key: (id) => `k${id % 5}` })
      await Promise.all(range(count).map((id) => orders.publish(id)))
      const store = await join()
      await sleep(2_000)
      isFixed = true
      const reads = countReads(store)
      for await (const letter of orders.deadLetters('billing')) await letter.replay().then(() => sleep(1))
      await join()
      await sleep(30_000)
      expect(handled).toHaveLength(count)
      for (const key of range(5))
        expect(handled.filter((id) => id % 5 === key)).toEqual(range(count).filter((id) => id % 5 === key))
      expect(reads.bytes).toBeLessThan(100_000 + 2_000 * count)
      expect(await orders.groups()).toMatchObject([{ events: 0, deadLetters: 0 }])
    }),
)

test('replays are handled, and the failure is logged, if their watch keeps failing', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure, store } = start({ logger })
    const orders = dure.topic<number>('orders', { key: () => 'one' })
    await Promise.all(range(40).map((id) => orders.publish(id)))
    const failing = await orders.subscribe('billing', () => Promise.reject(new Error('bug')), { attempts: 1 })
    await sleep(1_000)
    await failing.close()
    for (const letter of await Array.fromAsync(orders.deadLetters('billing'))) await letter.replay()
    const watch = store.watch.bind(store)
    let failures = 0
    store.watch = (keys, options) => {
      if (!Buffer.from(keys.from).toString().endsWith('again') || ++failures > 5) return watch(keys, options)
      throw new DureError('unavailable', 'no watch', { retryable: true })
    }
    const handled: number[] = []
    await orders.subscribe('billing', ({ data }) => void handled.push(data))
    await sleep(30_000)
    expect(handled).toEqual(range(40))
    expect(logger.events().slice(-2)).toEqual(['retrying', 'recovered'])
  }))

test.for([
  { count: 300, atOnce: 1 },
  { count: 3_000, atOnce: 100 },
])(
  'publishing again with the same idempotency keys finds each original without a scan: %j',
  ({ count, atOnce }) =>
    inVirtualTime(async ({ start }) => {
      const { dure, store } = start()
      const orders = dure.topic<string>('orders')
      const importAll = async () => {
        const results = []
        for (let from = 0; from < count; from += atOnce) {
          const keys = range(atOnce).map((i) => `order-${from + i}`)
          results.push(
            ...(await Promise.all(keys.map((idempotencyKey) => orders.publish(TEXT, { idempotencyKey })))),
          )
        }
        return results
      }
      const first = await importAll()
      const reads = countReads(store)
      expect(await importAll()).toEqual(first)
      expect(reads.bytes).toBeLessThan(25 * count * EVENT_BYTES)
    }),
)
