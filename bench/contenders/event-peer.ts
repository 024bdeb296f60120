import type { OpenOptions } from '../../src/app/open.ts'
import { unreachable } from '../../src/foundation/assert.ts'

/** What is published: when it was to be, its key, and as many characters as it takes. */
export interface BenchEvent {
  readonly at: number
  readonly key: string
  readonly filler: string
}

/** A client that publishes events, and has a member of a group that handles them. */
export interface EventPeer {
  /** Resolves when all of them are kept. */
  publish(events: readonly BenchEvent[]): Promise<unknown>
  close(): Promise<void>
}

/** Where a load generator in another process connects. */
export type EventTarget =
  | { readonly store: 'dure'; readonly options: OpenOptions }
  | { readonly store: 'kafka'; readonly port: number }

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
