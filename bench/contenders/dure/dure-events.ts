import { type OpenOptions, open } from '../../../src/app/open.ts'
import type { BenchEvent, EventPeer } from '../event-peer.ts'

/** Publishes events one at a time, as applications do. */
export async function openDureEvents(
  options: OpenOptions,
  handle: (event: BenchEvent) => void,
): Promise<EventPeer> {
  const dure = await open(options)
  const topic = dure.topic<BenchEvent>('events', { key: ({ key }) => key })
  const subscription = await topic.subscribe('bench', ({ data }) => handle(data))
  return {
    publish: (events) => Promise.all(events.map((event) => topic.publish(event))),
    async close() {
      await subscription[Symbol.asyncDispose]()
      await dure.close()
    },
  }
}
