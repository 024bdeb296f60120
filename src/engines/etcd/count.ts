import { allowsStaleRead } from '../../ports/key-value/allows-stale-read.ts'
import type { CountedRange, CountResult } from '../../ports/key-value/count.ts'
import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Calls } from '../core/call.ts'
import type { Keys } from './keys.ts'
import type { Rpc } from './rpc.ts'
import { decodeTransaction, encodeTransaction } from './wire/key-value-messages.ts'

/** etcd can count the keys of a range, but cannot filter them. Returns undefined if a filter needs the rows. */
export async function countKeys(
  rpc: Rpc,
  calls: Calls,
  keys: Keys,
  ranges: readonly CountedRange[],
  options: ReadOptions | undefined,
): Promise<CountResult | undefined> {
  if (ranges.some(({ filters }) => filters.length > 1 || Object.keys(filters[0]!).length > 0))
    return undefined
  const parts = ranges.flatMap(({ from, to }, range) => {
    const whole = keys.toEtcdRange(from, to)
    return (whole === undefined ? [] : keys.withoutReserved(whole)).map((part) => ({ ...part, range }))
  })
  const success = parts.map(({ from, end }) => ({
    kind: 'range' as const,
    key: from,
    rangeEnd: end,
    countOnly: true,
    serializable: allowsStaleRead(options),
  }))
  const message = encodeTransaction({ compares: [], success, failure: [] })
  const { header, responses } = decodeTransaction(
    await calls.run(options, (call) => rpc.request(call, '/etcdserverpb.KV/Txn', message)),
  )
  rpc.connections.checkHeader(header)
  const counts = ranges.map(() => 0)
  for (const [at, response] of responses.entries())
    if (response.kind === 'range') counts[parts[at]!.range]! += response.count
  return counts.map((count) => [{ count, minimum: undefined, rows: [] }])
}
