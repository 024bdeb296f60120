import { type Dure, prefixRange } from '../../src/entries/index.ts'

/** The idempotency keys of jobs, the tombstones that let `purge` find them, and the scheduled checks of those tombstones. */
const IDEMPOTENCY_PREFIXES = [
  '+queue\0parcels\0used\0',
  '+saga\0orders\0tombstone\0',
  '+queue\0+orders:ended:ids\0',
]

/** Counts the store's rows. Idempotency rows are kept for a day whatever `keepMs` is, so they are counted separately. */
export async function countRows(dure: Dure): Promise<Record<'rows' | 'idempotency rows', number>> {
  const counts = { rows: 0, 'idempotency rows': 0 }
  for await (const row of dure.store.range(prefixRange(new Uint8Array()))) {
    const key = Buffer.from(row.key).toString()
    counts[IDEMPOTENCY_PREFIXES.some((prefix) => key.startsWith(prefix)) ? 'idempotency rows' : 'rows']++
  }
  return counts
}
