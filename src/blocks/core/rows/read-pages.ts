import type {
  KeyRange,
  KeyValueStore,
  RangeOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'

export async function readPage(
  store: KeyValueStore,
  range: KeyRange,
  options: RangeOptions,
): Promise<StoredRow[]> {
  const page: StoredRow[] = []
  for await (const row of store.range(range, options)) page.push(row)
  return page
}

/** Reads a range forwards, in pages of `limit` rows. No snapshot is held while the caller processes a page. */
export async function* readPages(
  store: KeyValueStore,
  { from: first, to }: KeyRange,
  options: RangeOptions & { readonly limit: number },
): AsyncGenerator<StoredRow[]> {
  for (let from = first; ; ) {
    const page = await readPage(store, { from, to }, options)
    if (page.length > 0) yield page
    if (page.length < options.limit) return
    from = Uint8Array.of(...page.at(-1)!.key, 0)
  }
}
