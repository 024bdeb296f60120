import type { CallOptions, KeyValueStore, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { numberedKey, numberOfKey } from '../../../ports/key-value/numbered-key.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { readPage } from '../../core/rows/read-pages.ts'
import { EMPTY_BATCH_BYTES, isEmptyBatch } from './batch.ts'

const PAGE_ROWS = 8

/**
 * Returns the rows that one commit has appended to a sequence, newest first. It looks at the end of the sequence, because
 * the commit is usually recent. Otherwise it bisects, because versions increase with sequence numbers.
 */
export async function rowsOfCommit(
  store: KeyValueStore,
  sequence: Uint8Array,
  commit: Version,
  options: CallOptions = {},
): Promise<readonly StoredRow[]> {
  const all = prefixRange(sequence)

  /** Returns the lowest key, up to `newer`, from which on all rows are newer than the commit. */
  async function bisect(newer: Uint8Array): Promise<Uint8Array> {
    let [low, high] = [1, numberOfKey(newer)]
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const range = { ...all, from: numberedKey(sequence, middle) }
      const [row] = await readPage(store, range, {
        ...options,
        limit: 1,
        valueBytesMax: EMPTY_BATCH_BYTES + 1,
      })
      // A row that a trim has emptied is the first one, but its version may be newer than that of the next.
      if (row === undefined || (row.version > commit && !isEmptyBatch(row.value))) high = middle
      else low = numberOfKey(row.key) + 1
    }
    return numberedKey(sequence, high)
  }

  const rows: StoredRow[] = []
  for (let range = all; ;) {
    const page = await readPage(store, range, { ...options, reverse: true, limit: PAGE_ROWS })
    rows.push(...page.filter(({ version }) => version === commit))
    const oldest = page[PAGE_ROWS - 1]
    if (oldest === undefined || oldest.version < commit) return rows
    range = { ...all, to: oldest.version > commit ? await bisect(oldest.key) : oldest.key }
  }
}
