import { prefixEnd } from '../../foundation/bytes.ts'
import type { ClaimRequest, ClaimResult, ClaimSource } from './claim.ts'
import type { CallOptions, KeyRange, KeyValueStore, Operation, StoredRow } from './key-value-store.ts'
import { limits } from './limits.ts'
import { absent } from './version.ts'

/** Calls `store.claim`, or emulates it on a store that lacks it. */
export function claimRows(
  store: KeyValueStore,
  request: ClaimRequest,
  options?: CallOptions,
): Promise<ClaimResult> {
  return store.claim?.(request, options) ?? claimOptimistically(store, request, options)
}

/** Emulates `claim`: reads the rows, moves them in a commit that compares their versions, and retries after a conflict. */
export async function claimOptimistically(
  store: Pick<KeyValueStore, 'range' | 'commit'>,
  request: ClaimRequest,
  options?: CallOptions,
): Promise<ClaimResult> {
  const { comparisons = [], selections, label, skipMarker } = request
  for (;;) {
    const compared = [...comparisons]
    const operations: Operation[] = []
    let sizeBytes = 0
    const selected: { rows: StoredRow[]; mayHaveMore: boolean }[] = []
    for (const { sources, limit } of selections) {
      const rows: StoredRow[] = []
      const isFull = (): boolean =>
        rows.length >= limit ||
        operations.length + 2 > limits.commitOperationsMax ||
        sizeBytes >= limits.claimBytesMax
      for (const source of sources) {
        if (isFull()) break
        for await (const row of store.range(rangeOfSource(source), { ...options, pageSize: limit })) {
          if (skipMarker !== undefined && hasMarker(row.value, skipMarker)) continue
          const key = Buffer.concat([source.into, row.key.subarray(source.prefix.length)])
          compared.push({ key: row.key, version: row.version })
          operations.push(
            { kind: 'delete', key: row.key },
            { kind: 'put', key, value: Buffer.concat([label, row.value]) },
          )
          rows.push(row)
          sizeBytes += row.value.length
          if (isFull()) break
        }
      }
      selected.push({ rows, mayHaveMore: isFull() })
    }
    if (compared.length === 0) return { committed: true, version: absent, selected }
    const result = await store.commit({ comparisons: compared, operations }, options)
    if (result.committed) return { committed: true, version: result.version, selected }
    const found = result.found.slice(0, comparisons.length)
    if (comparisons.some(({ version }, at) => found[at] !== version)) return { committed: false, found }
  }
}

export function rangeOfSource({ prefix, from, to }: ClaimSource): KeyRange {
  return {
    from: Buffer.concat([prefix, from]),
    to: to === undefined ? prefixEnd(prefix) : Buffer.concat([prefix, to]),
  }
}

/** Whether the value contains the marker before its first newline. */
export function hasMarker(value: Uint8Array, marker: Uint8Array): boolean {
  const end = value.indexOf(0x0a)
  const firstLine = Buffer.from(value.buffer, value.byteOffset, end === -1 ? value.length : end)
  return firstLine.includes(Buffer.from(marker.buffer, marker.byteOffset, marker.length))
}
