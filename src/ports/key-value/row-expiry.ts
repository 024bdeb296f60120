import type { StoredRow } from './key-value-store.ts'

/** The fields that the range option `withExpiry` adds to a row. */
export type RowExpiry = Pick<StoredRow, 'ttlMs' | 'isLeased'>

/** A row can be read after its time has run out and before it is removed. It then has the smallest TTL. */
export const remainingTtl = (leftMs: number): RowExpiry => ({ ttlMs: Math.max(1, Math.ceil(leftMs)) })
