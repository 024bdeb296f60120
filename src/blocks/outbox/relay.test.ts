import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

/** A stand-in for an external event log such as Kafka. Appends fail while `isDown` is set. */
class Elsewhere extends ReferenceEventLog implements AsyncDisposable {
  isDown = false

  override append(
    ...given: Parameters<ReferenceEventLog['append']>
  ): ReturnType<ReferenceEventLog['append']> {
    return this.isDown ? Promise.reject(new Error('out of reach')) : super.append(...given)
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}

interface Order {
  readonly id: string
  readonly step: number
}

test('events of a transaction are relayed after the commit and in order, even if a process dies', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const events = new Elsewhere({ partitions: 3 })
    const begin = () => {
      const { dure, kill } = start({ events })
      return { dure, kill, orders: dure.topic<Order>('orders', { key: ({ id }) => id }) }
    }
    const [first, second] = [begin(), begin()]
    const placed = first.dure.keyspace<Order>('placed')
    const seen: Order[] = []
    const group = await second.orders.subscribe('mails', ({ data }) => void seen.push(data))

    const placeOrder = (step: number) =>
      first.dure.transact((tx) => {
        tx.put(placed, 'o-1', { id: 'o-1', step })
        tx.publish(first.orders, { id: 'o-1', step })
      })
    await placeOrder(1)
    await eventually(async () => seen.length, 1)
    await expect(
      first.dure.transact((tx) => {
        tx.publish(first.orders, { id: 'o-1', step: 99 })
        throw new Error('no')
      }),
    ).rejects.toThrow('no')

    // While the external log is down, events stay in the outbox.
    events.isDown = true
    await placeOrder(2)
    await placeOrder(3)
    first.kill()
    events.isDown = false
    await eventually(async () => [...new Set(seen.map(({ step }) => step))], [1, 2, 3])
    await second.orders.publish({ id: 'o-2', step: 1 })
    await eventually(async () => seen.some(({ id }) => id === 'o-2'), true)
    await group[Symbol.asyncDispose]()
    await second.dure.close()
  }))

test('a topic that cannot be relayed is reported, and does not hold up the others', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const events = new Elsewhere({ partitions: 1 })
    const append = events.append.bind(events)
    const outage = vi
      .spyOn(events, 'append')
      .mockImplementation((topic, ...rest) =>
        topic === 'audit'
          ? Promise.reject(new DureError('unavailable', 'no leader'))
          : append(topic, ...rest),
      )
    const logger = recordingLogger()
    const { dure } = start({ events, logger })
    for (const name of ['audit', 'orders']) await dure.transact((tx) => dure.topic(name).publish(1, { tx }))
    await sleep(5_000)
    expect((await events.extent('orders')).end).toEqual([1])
    expect((await dure.health()).workers).toMatchObject([{ kind: 'outbox', state: 'retrying' }])
    outage.mockRestore()
    await sleep(2_000)
    expect((await events.extent('audit')).end).toEqual([1])
    expect(logger.events()).toEqual(['retrying', 'recovered'])
    await dure.close()
    expect((await dure.health()).workers).toEqual([])
  }))

test('a process without the role leaves the relay to others, and logs one warning', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ events: new Elsewhere({ partitions: 1 }), logger })
    vi.spyOn(dure.store, 'commit').mockRejectedValue(new DureError('forbidden', 'no role'))
    dure.topic('orders')
    await sleep(30_000)
    expect(logger.entries.filter(({ where }) => where === 'outbox')).toMatchObject([
      { event: 'relay-refused' },
    ])
    expect(await dure.health()).toMatchObject({ isHealthy: true, workers: [] })
  }))
