import { unreachable } from '../../src/foundation/assert.ts'
import type { BenchEvent, EventPeer, EventTarget } from './event-peer.ts'

export async function connectEvents(
  to: EventTarget,
  handle: (event: BenchEvent) => void,
): Promise<EventPeer> {
  switch (to.store) {
    case 'dure':
      return (await import('./dure/dure-events.ts')).openDureEvents(to.options, handle)
    case 'kafka':
      return (await import('./kafka/kafka-events.ts')).connectKafkaEvents(to.port, handle)
    default:
      return unreachable(to)
  }
}
