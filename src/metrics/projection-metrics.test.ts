import { expect, test } from 'vitest'
import type { Dure } from '../app/dure.ts'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { ReferenceEventLog } from '../ports/event-log/testing/reference-event-log.ts'

const externalLog = (partitions: number) =>
  Object.assign(new ReferenceEventLog({ partitions }), { [Symbol.asyncDispose]: async () => {} })

async function gaugesOf(dure: Dure): Promise<Record<string, number>> {
  const series = /^dure_projection_(\w+)\{projection="revenue",version="1",topic="orders"\} (.+)$/gm
  const found = [...(await dure.metrics()).matchAll(series)]
  return Object.fromEntries(found.map(([, name, value]) => [name, Math.round(Number(value))]))
}

test.for([
  ['a topic', 0],
  ['a topic', 1],
  ['a topic', 3],
  ['an event store', 3],
] as const)(
  'a projection of %s that runs nowhere has a lag, with %i external partitions',
  ([kind, partitions]) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start(partitions === 0 ? {} : { events: externalLog(partitions) })
      const from =
        kind === 'a topic'
          ? dure.topic<number>('orders')
          : dure.eventStore('orders', { initial: 0, evolve: (sum, amount: number) => sum + amount })
      const write = () => ('publish' in from ? from.publish(1) : from.decide('o-1', () => [1]))
      const revenue = dure.projection<number>('revenue', { from, version: 1, handle() {} })
      const running = await revenue.run()
      await write()
      await revenue.upTo('end')
      expect(await gaugesOf(dure)).toEqual({ lag_events: 0, lag_seconds: 0, live: 1, stuck: 0, processes: 1 })
      await running.close()
      for (let i = 0; i < 7; i++) await write().then(() => sleep(100_000))
      const [lag, rest] = [
        { lag_events: 7, lag_seconds: 700 },
        { live: 1, stuck: 0, processes: 0 },
      ]
      expect(await gaugesOf(dure)).toEqual({ ...lag, ...rest })
      // A process without the external log omits the lag that it cannot know.
      expect(await gaugesOf(start().dure)).toEqual(
        kind === 'a topic' && partitions > 0 ? rest : { ...lag, ...rest },
      )
    }),
)
