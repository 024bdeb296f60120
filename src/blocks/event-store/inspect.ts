import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { STREAMS } from './stream-rows.ts'

/** The names of all event stores that have a stream. */
export const eventStoreNames = (store: KeyValueStore, options?: ReadOptions): AsyncIterable<string> =>
  listNames(store, STREAMS, options)
