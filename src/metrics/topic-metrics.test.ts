import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { DureError } from '../foundation/errors.ts'
import { ReferenceEventLog } from '../ports/event-log/testing/reference-event-log.ts'

const externalLog = (partitions: number) =>
  Object.assign(new ReferenceEventLog({ partitions }), { [Symbol.asyncDispose]: async () => {} })

test.for([1, 3])(
  'the lag in an external log with %i partitions is in the metrics and in health',
  (partitions) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start({ events: externalLog(partitions) })
      const orders = dure.topic('orders')
      await orders.subscribe('payment', () => sleep(700_000))
      await orders.publish(1)
      await sleep(650_000)
      expect((await dure.metrics()).match(/^dure_group_lag.*/gm)).toEqual([
        'dure_group_lag_events{topic="orders",group="payment"} 1',
        expect.stringContaining('dure_group_lag_seconds{topic="orders",group="payment"} 650'),
      ])
      expect(await start().dure.metrics()).not.toContain('dure_group_lag')
      const warning = async () => (await dure.health()).workers.find(({ kind }) => kind === 'group')!.warning
      expect(await warning()).toBe('an event that was published 650 s ago is not handled yet')
      await sleep(60_000)
      expect(await warning()).toBeUndefined()
    }),
)

test.for([
  ['is forbidden', () => Promise.reject(new DureError('forbidden', 'no permission')), 1],
  ['does not respond', () => new Promise<never>(() => {}), 0],
] as const)('a topic that %s omits only its own lag', ([, fail, success]) =>
  inVirtualTime(async ({ start }) => {
    const events = externalLog(3)
    const { dure } = start({ events })
    for (const name of ['audit', 'orders']) await (await dure.topic(name).subscribe('g', () => {})).close()
    const extent = events.extent.bind(events)
    vi.spyOn(events, 'extent').mockImplementation((topic) => (topic === 'audit' ? fail() : extent(topic)))
    const metrics = await dure.metrics()
    expect(metrics.match(/^dure_group_lag_events.*/gm)).toEqual([
      'dure_group_lag_events{topic="orders",group="g"} 0',
    ])
    expect(metrics).toContain('dure_group_members{topic="audit",group="g"} 0')
    expect(metrics).toContain(`dure_collector_success{collector="kafka"} ${success}`)
  }),
)
