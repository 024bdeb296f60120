import type {
  KeyRange,
  KeyValueStore,
  RangeOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../classify-error.ts'

export async function readPage(
  store: KeyValueStore,
  range: KeyRange,
  options: RangeOptions,
): Promise<StoredRow[]> {
  return Array.fromAsync(store.range(range, options))
}

/** Reads a range forwards, in pages of `limit` rows. No snapshot is held while the caller processes a page. */
export async function* readPages(
  store: KeyValueStore,
  { from: first, to }: KeyRange,
  options: RangeOptions & { readonly limit: number },
): AsyncGenerator<StoredRow[]> {
  for (let from = first; ;) {
    const page = await readPage(store, { from, to }, options)
    if (page.length > 0) yield page
    if (page.length < options.limit) return
    from = Uint8Array.of(...page.at(-1)!.key, 0)
  }
}

/** Reads the rows of a log forwards. They need no common snapshot, so the read continues if its snapshot expires. */
export async function* readLogRows(
  store: KeyValueStore,
  range: KeyRange,
  options: RangeOptions,
): AsyncGenerator<StoredRow> {
  let { limit } = options
  let last: Uint8Array | undefined
  try {
    for await (const row of store.range(range, options)) {
      last = row.key
      if (limit !== undefined) limit--
      yield row
    }
  } catch (error) {
    if (last === undefined || !hasCode(error, 'snapshot-expired')) throw error
    yield* readLogRows(store, { ...range, from: Uint8Array.of(...last, 0) }, { ...options, limit })
  }
}
