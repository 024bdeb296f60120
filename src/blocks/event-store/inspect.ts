import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { STREAMS } from './stream-rows.ts'

/** The names of all event stores that have a stream, or a removed one whose events are not erased yet. */
export const eventStoreNames = (store: KeyValueStore, options?: ReadOptions): AsyncIterable<string> =>
  listNames(store, STREAMS, options)
