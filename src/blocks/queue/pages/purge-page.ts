import { utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { decodePage, pageText } from '../../../ports/key-value/outcome-page.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { readPage } from '../../core/rows/read-pages.ts'
import { decodeOutcome, type JobOutcome } from '../job-outcome.ts'
import type { QueueRef } from '../job-rows.ts'

/**
 * Deletes the selected outcomes of a page, and returns their number. The page keeps its expiry, and also its key,
 * which a search may have read already.
 */
export async function purgePage(
  { context: { store }, queue }: QueueRef,
  found: StoredRow,
  isSelected: (id: string, outcome: JobOutcome) => boolean,
  call: CallOptions,
): Promise<number> {
  const { key } = found
  for (let page: StoredRow | undefined = found; page !== undefined;) {
    const all = decodePage(page.value)
    const kept = all.filter(({ id, json }) => !isSelected(id, decodeOutcome(queue, id, utf8(json))))
    if (kept.length === all.length) return 0
    const comparisons = [{ key, version: page.version }]
    // This read also finds the page again after another purge has changed it.
    const [current] = await readPage(store, rangeOfRow(key), { ...call, limit: 1, withExpiry: true })
    if (current?.version === page.version) {
      const ttlMs = current.ttlMs && Math.min(Math.max(current.ttlMs, limits.ttlMsMin), limits.ttlMsMax)
      const write: Operation =
        kept.length === 0 ? { kind: 'delete', key } : { kind: 'put', key, value: utf8(pageText(kept)), ttlMs }
      if ((await store.commit({ comparisons, operations: [write] }, call)).committed)
        return all.length - kept.length
    }
    page = current
  }
  return 0
}
