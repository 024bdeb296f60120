import type { Stored, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'

/** A range is fetched in pages of this many rows, whatever their size, as on PostgreSQL. */
const PAGE_ROWS = 1_000

/** What a client has read from its store, apart from watches. */
export interface Reads {
  /** The calls of `get`, `getMany` and `range`. */
  calls: number
  /** The size of what was fetched, including the rest of a page whose reader has stopped. */
  bytes: number
}

/** Counts the reads of a client from now on. */
export function countReads(store: ReferenceStore): Reads {
  const reads: Reads = { calls: 0, bytes: 0 }
  const get = store.get.bind(store)
  const getMany = store.getMany.bind(store)
  const range = store.range.bind(store)
  const received = (stored: Stored): Stored => {
    reads.bytes += stored.value?.length ?? 0
    return stored
  }
  store.get = (key, options) => {
    reads.calls++
    return get(key, options).then(received)
  }
  store.getMany = async (keys, options) => {
    reads.calls++
    return (await getMany(keys, options)).map(received)
  }
  store.range = async function* (keys, options): AsyncGenerator<StoredRow, void, undefined> {
    reads.calls++
    const page: StoredRow[] = []
    for await (const row of range(keys, options)) {
      reads.bytes += row.key.length + row.value.length
      if (page.push(row) === (options?.pageSize ?? PAGE_ROWS)) yield* page.splice(0)
    }
    yield* page
  }
  return reads
}
