import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { CredentialsError } from '../../ports/event-log/credentials-error.ts'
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

/** One process's connection to a shared log. `before` runs ahead of each append. */
function connect(shared: Elsewhere, before: (topic: string) => unknown): Elsewhere {
  return Object.assign(new Elsewhere(), {
    read: shared.read.bind(shared),
    extent: shared.extent.bind(shared),
    async append(...given: Parameters<Elsewhere['append']>) {
      await before(given[0])
      return shared.append(...given)
    },
  })
}

const allowOnly = (allowed: string) => (topic: string) => {
  if (topic !== allowed) throw new DureError('forbidden', `may not write ${topic}`)
}
const publish = (dure: Dure, topic: string) => dure.transact((tx) => tx.publish(dure.topic(topic), 1))
const countIn = async (log: Elsewhere, topic: string) => (await log.extent(topic)).end[0]

test.for(['itself', 'another process'])('close waits for its events when %s runs the relay', (leader) =>
  inVirtualTime(async ({ start, sleep }) => {
    const shared = new Elsewhere()
    const logger = recordingLogger()
    const open = () => start({ events: connect(shared, () => sleep(300)), logger }).dure
    if (leader !== 'itself') open().topic('other')
    await sleep(100)
    for (const run of [1, 2, 3]) {
      const dure = open()
      await publish(dure, 'reports')
      await dure.close()
      expect(await countIn(shared, 'reports')).toBe(run)
    }
    expect(logger.entries).toEqual([])
  }),
)

test('a relay with a wrong password is unhealthy, and says why', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const refuse = () => Promise.reject(new CredentialsError('forbidden', 'check the password'))
    const { dure } = start({ events: connect(new Elsewhere(), refuse), logger: recordingLogger() })
    await publish(dure, 'orders')
    await sleep(100_000)
    const health = await dure.health()
    expect(health.isHealthy).toBe(false)
    expect(JSON.stringify(health.workers)).toContain('check the password')
  }))

test('close says what it leaves in the outbox, within its timeout', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const logger = recordingLogger()
    const { dure } = start({ events: connect(new Elsewhere(), () => new Promise(() => {})), logger })
    for (const _ of [1, 2]) await publish(dure, 'reports')
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ timeoutMs: 5_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(5_100)
    expect(logger.entries).toMatchObject([{ event: 'outbox-not-drained', topic: 'reports', events: 2 }])
  }))

test('close with whenIdle waits until its own consumers have handled the events in the outbox', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ events: connect(new Elsewhere(), () => sleep(5_000)) })
    const seen: unknown[] = []
    await dure.topic('reports').subscribe('g', ({ data }) => seen.push(data))
    await publish(dure, 'reports')
    await dure.close({ whenIdle: true })
    expect(seen).toEqual([1])
  }))

test('a leader that closes records its batch in flight, so that the next one does not repeat it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const shared = new Elsewhere()
    const open = () => start({ events: connect(shared, () => sleep(500)) }).dure
    const leader = open()
    leader.topic('other')
    await sleep(100)
    await publish(open(), 'reports')
    await sleep(100)
    await leader.close()
    await sleep(5_000)
    expect(await countIn(shared, 'reports')).toBe(1)
  }))

test('a topic whose append hangs does not delay the others', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const shared = new Elsewhere()
    const { dure } = start({ events: connect(shared, (topic) => topic === 'audit' && sleep(15_000)) })
    for (const topic of ['audit', 'orders']) await publish(dure, topic)
    await sleep(100)
    expect(await countIn(shared, 'orders')).toBe(1)
  }))

test('services that may each write only their own topic share a store, also after a restart', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const shared = new Elsewhere()
    const topics = ['a', 'b', 'c']
    const open = (topic: string) => start({ events: connect(shared, allowOnly(topic)) }).dure
    const services = topics.map(open)
    for (let round = 1; round <= 12; round++) {
      for (const [i, dure] of services.entries()) await publish(dure, topics[i]!)
      await sleep(200)
      for (const topic of topics) expect(await countIn(shared, topic)).toBe(round)
      for (const dure of services) expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
      await services[round % 3]!.close()
      services[round % 3] = open(topics[round % 3]!)
      await sleep(round * 1_000)
    }
  }))

test('events that no process may publish show in the log, health and metrics, and are sent once one may', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const shared = new Elsewhere()
    const logger = recordingLogger()
    let allowed = 'none'
    const { dure } = start({ events: connect(shared, (topic) => allowOnly(allowed)(topic)), logger })
    for (const _ of [1, 2]) await publish(dure, 'orders')
    await sleep(100_000)
    expect(logger.events()).toEqual(['relay-forbidden'])
    expect((await dure.health()).workers).toMatchObject([
      { kind: 'outbox', warning: 'not relayed: 2 events of topic orders for up to 90 s' },
    ])
    expect(await dure.metrics()).toContain('dure_outbox_events{topic="orders"} 2')
    expect(await dure.metrics()).toContain('dure_outbox_oldest_wait_seconds{topic="orders"} 100')
    allowed = 'orders'
    await sleep(40_000)
    expect(await countIn(shared, 'orders')).toBe(2)
    expect((await dure.health()).workers[0]).not.toHaveProperty('warning')
    expect(await dure.metrics()).toContain('dure_outbox_events{topic="orders"} 0')
  }))
