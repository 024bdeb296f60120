import type { Claim } from '../core/claim/claim.ts'

/** An event of a topic, as a reader gets it. */
export interface PublishedEvent<Data> {
  /** The same for everybody and on every try: a key for what is done elsewhere. */
  readonly id: string
  /** Events with the same key keep their order. */
  readonly key: string
  readonly data: Data
  /** Where to read on from: `read({ from: event.cursor })`. */
  readonly cursor: string
  readonly publishedAtMs: number
}

/** An event that this process has to handle. */
export interface Event<Data> extends PublishedEvent<Data>, Claim {
  /** From 1. */
  readonly attempt: number
}
