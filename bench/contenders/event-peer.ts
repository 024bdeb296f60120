import type { OpenOptions } from '../../src/app/open.ts'

/** A published event: its scheduled time, its key, and padding up to the required size. */
export interface BenchEvent {
  readonly at: number
  readonly key: string
  readonly filler: string
}

/** A client that publishes events, and handles them as a member of a consumer group. */
export interface EventPeer {
  /** Resolves once all events are stored. */
  publish(events: readonly BenchEvent[]): Promise<unknown>
  close(): Promise<void>
}

/** Where a load generator in another process connects. */
export type EventTarget =
  | { readonly store: 'dure'; readonly options: OpenOptions }
  | { readonly store: 'kafka'; readonly port: number }
