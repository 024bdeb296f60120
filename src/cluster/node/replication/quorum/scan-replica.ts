import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { ReplicaRequest } from '../../../wire/envelope/envelope.ts'
import type { ReplicaTable } from './replica-table.ts'

/** The maximum bytes of rows in a page, even if the requested row limit has not been reached. */
const PAGE_BYTES_MAX = 512 << 10

export interface ReplicaPage {
  readonly rows: StoredRow[]
  /** Where the next page starts, or for a reverse scan where it ends. Undefined after the last page. */
  readonly next: Uint8Array | undefined
}

/** Reads one page of this node's rows of a leaderless keyspace, in key order, including tombstones. */
export function scanReplica(
  replicaTable: ReplicaTable,
  { from, to, isReverse, limit }: Pick<ReplicaRequest, 'from' | 'to' | 'isReverse' | 'limit'>,
): ReplicaPage {
  const rows: StoredRow[] = []
  let sizeBytes = 0
  for (const row of replicaTable.scan(from, to, isReverse)) {
    if (rows.length >= limit || sizeBytes >= PAGE_BYTES_MAX) {
      return { rows, next: isReverse ? rows.at(-1)!.key : row.key }
    }
    rows.push(row)
    sizeBytes += row.key.length + row.value.length
  }
  return { rows, next: undefined }
}
