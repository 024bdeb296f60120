import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, KeyValueStore, RangeOptions } from '../../ports/key-value/key-value-store.ts'

/**
 * The maximum rows and bytes read for one list (of queues, locks and so on) that the timeline records. The leader reads
 * these lists even when no dashboard is open, so a backlog must not make that expensive.
 */
const ROWS_MAX = 10_000
const BYTES_MAX = 8 << 20

/**
 * Wraps a store so that its range reads throw once they exceed `rowsMax` rows or `BYTES_MAX` bytes in total. They use
 * eventual consistency, so they never wait for other nodes.
 */
export function limitedStore(store: KeyValueStore, rowsMax = ROWS_MAX, pageSize?: number): KeyValueStore {
  let rows = 0
  let sizeBytes = 0
  async function* range(keys: KeyRange, options?: RangeOptions) {
    for await (const row of store.range(keys, { pageSize, ...options, consistency: 'eventual' })) {
      sizeBytes += row.value.length
      if (++rows > rowsMax || sizeBytes > BYTES_MAX)
        throw new DureError('overloaded', 'the list is too large for the timeline')
      yield row
    }
  }
  return new Proxy(store, {
    get(_, name) {
      const member = name === 'range' ? range : Reflect.get(store, name)
      return typeof member === 'function' ? member.bind(store) : member
    },
  })
}
