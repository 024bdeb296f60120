import type { OpenOptions } from '../../src/app/open.ts'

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
