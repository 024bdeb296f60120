import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { namesUnder } from '../core/rows/names-under.ts'
import { STREAMS } from './stream-rows.ts'

/** The names of all event stores that have a stream. */
export const eventStoreNames = (store: KeyValueStore, options?: ReadOptions): AsyncIterable<string> =>
  namesUnder(store, STREAMS, options)
