import { utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import {
  decodePage,
  expiryOfPage,
  type PagedOutcome,
  pageText,
} from '../../../ports/key-value/outcome-page.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { readPage } from '../../core/rows/read-pages.ts'
import { decodeOutcome, type JobOutcome } from '../job-outcome.ts'
import type { QueueRef } from '../job-rows.ts'

/**
 * Deletes the selected outcomes of a page, and returns their number. The page keeps its expiry, and also its key,
 * which a search may have read already.
 */
export async function purgePage(
  { context: { store, runtime }, queue }: QueueRef,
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
      const write = rewrite(current, kept, runtime.clock.wallMs())
      if ((await store.commit({ comparisons, operations: [write] }, call)).committed)
        return all.length - kept.length
    }
    page = current
  }
  return 0
}

/** etcd rounds a TTL up each time that it is written. So the first purge records the expiry, which bounds the later ones. */
function rewrite({ key, value, ttlMs }: StoredRow, kept: readonly PagedOutcome[], nowMs: number): Operation {
  if (kept.length === 0) return { kind: 'delete', key }
  const expiresAtMs = Math.ceil(Math.min(nowMs + (ttlMs ?? limits.ttlMsMax), expiryOfPage(value)))
  const leftMs = Math.min(Math.max(Math.ceil(expiresAtMs - nowMs), limits.ttlMsMin), limits.ttlMsMax)
  return { kind: 'put', key, value: utf8(pageText(kept, expiresAtMs)), ttlMs: leftMs }
}
