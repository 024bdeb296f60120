import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const externalLog = (partitions: number) =>
  Object.assign(new ReferenceEventLog({ partitions }), { [Symbol.asyncDispose]: async () => {} })

const total = (dure: Dure, version = 1) =>
  dure.projection<number, number>('total', {
    from: dure.topic('orders'),
    version,
    handle: async ({ data }, view) => view.put('all', ((await view.get('all')).value ?? 0) + data),
  })

test('an event that the relay sends twice is applied once, also by a new leader and by a rebuild', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const events = externalLog(3)
    const append = events.append.bind(events)
    const appends = vi.spyOn(events, 'append').mockImplementationOnce(async (...given) => {
      await append(...given)
      throw new Error('no response')
    })
    const { dure } = start({ events })
    const first = await total(dure).run()
    await dure.transact((tx) => {
      for (let i = 0; i < 120; i++) tx.publish(dure.topic('orders'), 1)
    })
    await sleep(5_000)
    expect(appends).toHaveBeenCalledTimes(2)
    expect((await total(dure).get('all')).value).toBe(120)

    await first.close()
    await append(...appends.mock.calls[0]!)
    await dure.topic('orders').publish(1)
    for (const version of [1, 2]) {
      await total(start({ events }).dure, version).run()
      await sleep(5_000)
      expect((await dure.keyspace(`total-v${version}`).get('all')).value).toBe(121)
    }
  }))

test('different events of another producer are all applied, although they share an id', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const events = externalLog(1)
    const event = { id: '1', key: 'k', timeMs: 1, data: utf8('1') }
    await events.append('orders', [
      event,
      { ...event, key: 'l' },
      { ...event, timeMs: 2 },
      { ...event, data: utf8('2') },
    ])
    const projection = total(start({ events }).dure)
    await projection.run()
    await sleep(1_000)
    expect((await projection.get('all')).value).toBe(5)
  }))

test.for([
  ['warns if a key has moved to a partition that is read earlier', [2, 1], ['projection-out-of-order']],
  ['does not warn if the order of a moved key is kept', [1, 2], []],
] as const)('a rebuild %s', ([, times, logged]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const events = externalLog(2)
    // These keys fill both partitions, and are read as one key.
    await events.append(
      'orders',
      [...'abcdefgh'].map((key) => ({ id: key, key, timeMs: 0, data: utf8('1') })),
    )
    expect(Math.min(...(await events.extent('orders')).end)).toBeGreaterThan(0)
    const read = events.read.bind(events)
    events.read = async function* (...given) {
      for await (const batch of read(...given))
        yield batch.map((event) => ({ ...event, key: 'k', timeMs: times[event.partition]! }))
    }
    const logger = recordingLogger()
    await total(start({ events, logger }).dure).run()
    await sleep(1_000)
    expect(logger.events()).toEqual(logged)
  }),
)
