import { expect, test, vi } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Trouble } from '../../../foundation/trouble.ts'
import { numberedKey } from '../../../ports/key-value/numbered-key.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import { GroupRows, slotOf } from './storage/group-rows.ts'

const rows = new GroupRows('orders', 'payment')
const where = 'group payment of topic orders'
const throwing = (thrown: unknown) => (): never => {
  throw thrown
}

test('an outage of the store is logged when it starts and ends, and health() shows it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const member = await dure.topic('orders').subscribe('payment', () => {})
    const workers = async () => (await dure.health()).workers
    await sleep(100)
    const outage = vi.spyOn(dure.store, 'cursor').mockRejectedValue(new DureError('unavailable', 'no leader'))
    await sleep(30_000)
    expect(await workers()).toMatchObject([{ kind: 'group', name: 'orders/payment', state: 'retrying' }])
    outage.mockRestore()
    await sleep(3_000)
    expect(await workers()).toMatchObject([{ state: 'running' }])
    expect(logger.events()).toEqual(['retrying', 'recovered'])
    await member[Symbol.asyncDispose]()
    expect(await workers()).toEqual([])
  }))

test('subscribe rejects without write access, also if the group exists', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await (await dure.topic('orders').subscribe('payment', () => {}))[Symbol.asyncDispose]()
    vi.spyOn(dure.store, 'commit').mockRejectedValue(new DureError('forbidden', 'no role'))
    await expect(dure.topic('orders').subscribe('payment', () => {})).rejects.toMatchObject({
      code: 'forbidden',
    })
  }))

test.each([
  [{ attempts: 1 }, 1],
  [{ attempts: 2 }, 2],
])('with %o, each event of an outage has exactly that many attempts', (options, attempts) =>
  inVirtualTime(async ({ start, sleep }) => {
    const orders = start().dure.topic('orders')
    const charge = vi.fn(throwing(new Error('the bank is closed')))
    await using _member = await orders.subscribe('payment', charge, options)
    for (let i = 0; i < 20; i++) await orders.publish(i)
    await sleep(1_100)
    expect(charge).toHaveBeenCalledTimes(20 * attempts)
    expect(await orders.groups()).toMatchObject([{ deadLetters: 20 }])
  }),
)

test('any thrown value is dead-lettered and logged, also if onError throws', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const orders = start({ logger }).dure.topic<number>('orders')
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const declined = Object.assign(new Error(), { message: { en: 'declined' } })
    const values = [declined, undefined, null, 1n, Symbol('no'), Object.create(null), proxy]
    const onError = throwing(new Error('bug'))
    await using _member = await orders.subscribe('payment', ({ data }) => throwing(values[data])(), {
      attempts: 1,
      onError,
    })
    for (const i of values.keys()) await orders.publish(i)
    await sleep(100)
    expect(await Array.fromAsync(orders.deadLetters('payment'))).toHaveLength(values.length)
    expect(logger.events()).toEqual(values.flatMap(() => ['hook-failed', 'dead-letter']))
  }))

test('the dead letter of the largest event keeps the stack and the cause of the largest error', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const orders = start().dure.topic<string>('orders', { key: () => '\u0001'.repeat(1_024) })
    const error = new TypeError('\u0001'.repeat(9_000), { cause: new Error('한'.repeat(9_000)) })
    await using _member = await orders.subscribe('payment', throwing(error), {
      attempts: 1,
      onError: () => {},
    })
    await orders.publish('.'.repeat(999_998))
    await sleep(100)
    const [letter] = await Array.fromAsync(orders.deadLetters('payment'))
    expect(letter!.errorDetails).toMatchObject({
      name: 'TypeError',
      stack: expect.stringContaining('    at '),
      cause: { message: expect.stringContaining('한') },
    })
  }))

test('an error after tx.confirm is reported, and the event is not retried', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const troubles: Trouble[] = []
    await using _member = await dure.topic('orders').subscribe(
      'payment',
      async (event) => {
        await dure.transact((tx) => tx.confirm(event))
        throw new Error('no receipt')
      },
      { onTrouble: (trouble) => troubles.push(trouble) },
    )
    await dure.topic('orders').publish(1)
    await sleep(5_000)
    expect(troubles).toEqual([{ kind: 'handler-error', where, error: 'no receipt' }])
    expect(logger.events()).toEqual(['handler-error'])
  }))

test('malformed rows of a group are reported, and hold up only the slot whose position is unknown', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const orders = dure.topic<string>('orders', { key: String })
    await (await orders.subscribe('payment', () => {}))[Symbol.asyncDispose]()
    const [a, b, event] = [slotOf('a'), slotOf('b'), { partition: 0, offset: 7 }]
    for (const key of [
      rows.position(a),
      rows.checkpoint(b),
      rows.failed(event),
      rows.replay(b, event),
      rows.deadLetter(event),
    ])
      await dure.store.put(key, utf8('{"x"\n'))
    const seen: string[] = []
    await using _member = await orders.subscribe('payment', ({ data }) => void seen.push(data))
    for (const key of ['a', 'b']) await orders.publish(key)
    await sleep(60_000)
    expect(seen).toEqual(['b'])
    expect(logger.events()).toEqual(['failed', 'failed', 'failed', 'failed'])
    expect((await dure.health()).workers).toMatchObject([
      { state: 'failed', error: expect.stringContaining('position') },
    ])
    expect(await orders.groups()).toMatchObject([{ events: 1, deadLetters: 1 }])
    const [letter] = await Array.fromAsync(orders.deadLetters('payment'))
    await expect(letter!.replay()).rejects.toMatchObject({ code: 'corrupt' })
    expect(await letter!.discard()).toBe(true)

    await dure.store.put(rows.position(a), utf8('0'))
    await sleep(11_000)
    expect([seen, (await dure.health()).isHealthy]).toEqual([['b', 'a'], true])
  }))

test('a malformed row of events is reported, and the group continues once it is repaired', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const orders = dure.topic<number>('orders')
    for (const i of [1, 2, 3]) await orders.publish(i)
    const key = numberedKey(utf8('+topic\0orders\0'), 2)
    const { value } = await dure.store.get(key)
    await dure.store.put(key, utf8('?'))
    const seen: number[] = []
    await using _member = await orders.subscribe('payment', ({ data }) => void seen.push(data))
    await sleep(60_000)
    expect((await dure.health()).workers).toMatchObject([{ state: 'failed' }])
    await dure.store.put(key, value!)
    await sleep(11_000)
    expect([seen, logger.events()]).toEqual([
      [1, 2, 3],
      ['failed', 'recovered'],
    ])
  }))

test('a consumer that has lost its membership is unhealthy until it has rejoined, although no request fails', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const leases = vi.spyOn(store, 'lease')
    const orders = dure.topic('orders')
    await using _member = await orders.subscribe('payment', () => sleep(1_000))
    for (let i = 0; i < 100; i++) await orders.publish(i)
    await sleep(2_000)
    expect(await dure.health()).toMatchObject({ isHealthy: true, workers: [{ state: 'running' }] })

    const cursor = store.cursor.bind(store)
    const slowStore = vi.spyOn(store, 'cursor').mockImplementation(() => sleep(20_000).then(() => cursor()))
    const sinceMs = runtime.clock.wallMs()
    await (await leases.mock.results[0]!.value).release()
    await sleep(15_000)
    expect(await orders.groups()).toMatchObject([{ members: 0 }])
    expect(await dure.health()).toMatchObject({
      isHealthy: false,
      connection: { state: 'up' },
      workers: [{ state: 'retrying', sinceMs, error: expect.stringContaining('lost its membership') }],
    })

    slowStore.mockRestore()
    await sleep(6_000)
    expect(await orders.groups()).toMatchObject([{ members: 1 }])
    expect(await dure.health()).toMatchObject({ isHealthy: true, workers: [{ state: 'running' }] })
  }))
