import { allowsStaleRead } from '../../ports/key-value/allows-stale-read.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { type RowExpiry, remainingTtl } from '../../ports/key-value/row-expiry.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import type { Calls } from '../core/call.ts'
import type { EtcdRange, Keys } from './keys.ts'
import { hexOf } from './lease/lease-grants.ts'
import { timeLeftMs } from './lease/time-left.ts'
import { RequestRejected, type Rpc } from './rpc.ts'
import { decodeRange, encodeRange, type KeyValue } from './wire/key-value-messages.ts'

const PAGE_ROWS = 1_000
/**
 * The row limit of a range read's first page. It is small because the value sizes are not known yet. Later pages are
 * sized to hold about `PAGE_BYTES`.
 */
const FIRST_PAGE_ROWS = 128
const PAGE_BYTES = 4 << 20

/**
 * Reads a key range in pages. All pages are read at the etcd revision of the first one, so the rows form one snapshot.
 */
export async function* readRange(
  rpc: Rpc,
  calls: Calls,
  keys: Keys,
  range: KeyRange,
  options: RangeOptions | undefined,
): AsyncGenerator<StoredRow, void, undefined> {
  const whole = keys.toEtcdRange(range.from, range.to)
  const parts = whole === undefined ? [] : keys.withoutReserved(whole)
  const reverse = options?.reverse === true
  if (reverse) parts.reverse()
  let left = options?.limit ?? Number.POSITIVE_INFINITY
  const pageRows = options?.pageSize ?? PAGE_ROWS
  let rows = Math.min(pageRows, FIRST_PAGE_ROWS)
  let revision = 0
  // An etcd lease stands for a TTL, unless it has the key of a Dure lease.
  const expiryOf = async (lease: bigint): Promise<RowExpiry> => {
    const from = keys.lease(hexOf(lease))
    const { pairs } = await readPage(rpc, calls, { from, end: keyAfter(from) }, 1, revision, options)
    if (pairs.length > 0) return { isLeased: true }
    return remainingTtl(await calls.run(options, (call) => timeLeftMs(rpc, call, lease)))
  }
  // An empty range needs no request, but must still throw if the signal is aborted or the store is closed. `calls.run`
  // makes those checks.
  if (parts.length === 0) await calls.run(options, async () => {})
  for (const part of parts) {
    let rest: EtcdRange | undefined = part
    while (rest !== undefined && left > 0) {
      const page: Page = await readPage(rpc, calls, rest, Math.min(rows, left), revision, options)
      revision = page.revision
      let bytes = 0
      const expiries = new Map<bigint | undefined, RowExpiry>()
      for (const { key, value, modRevision, lease } of page.pairs) {
        if (options?.withExpiry && lease !== undefined && !expiries.has(lease))
          expiries.set(lease, await expiryOf(lease))
        bytes += key.length + value.length
        // Stop if the signal aborted or the store closed since the last row. `calls.run` is used only to throw the
        // right error.
        if (options?.signal?.aborted === true || calls.isClosed) await calls.run(options, async () => {})
        yield {
          key: keys.toUserKey(key),
          value: new Uint8Array(value),
          version: versionFromNumber(modRevision),
          ...expiries.get(lease),
        }
      }
      left -= page.pairs.length
      const last: KeyValue | undefined = page.pairs.at(-1)
      if (!page.more || last === undefined) rest = undefined
      else rest = reverse ? { from: rest.from, end: last.key } : { from: keyAfter(last.key), end: rest.end }
      const rowBytes = Math.max(1, bytes / Math.max(1, page.pairs.length))
      rows = Math.max(1, Math.min(pageRows, rows * 8, Math.floor(PAGE_BYTES / rowBytes)))
    }
  }
}

interface Page {
  readonly pairs: readonly KeyValue[]
  readonly more: boolean
  readonly revision: number
}

function readPage(
  rpc: Rpc,
  calls: Calls,
  { from, end }: EtcdRange,
  limit: number,
  revision: number,
  options: RangeOptions | undefined,
): Promise<Page> {
  return calls.run(options, async (call) => {
    for (let isRetry = false; ; isRetry = true) {
      // Allow a stale (serializable) read only on the first attempt. It fails on a lagging member that has not reached
      // the first page's revision, so a retry uses a linearizable read.
      const serializable = allowsStaleRead(options) && !isRetry
      const reverse = options?.reverse === true
      const keysOnly = options?.valueBytesMax === 0
      const message = encodeRange({
        key: from,
        rangeEnd: end,
        limit,
        revision,
        serializable,
        reverse,
        keysOnly,
      })
      try {
        const { header, pairs, more } = decodeRange(
          await rpc.request(call, '/etcdserverpb.KV/Range', message),
        )
        rpc.connections.checkHeader(header)
        return { pairs, more, revision: revision === 0 ? header.revision : revision }
      } catch (error) {
        if (isRetry || !(error instanceof RequestRejected) || !/future revision/.test(error.message))
          throw error
      }
    }
  })
}

/** The smallest key after this one. */
function keyAfter(key: Uint8Array): Uint8Array {
  const after = new Uint8Array(key.length + 1)
  after.set(key)
  return after
}
