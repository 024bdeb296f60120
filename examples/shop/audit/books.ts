import type { Dure, Stream } from 'dure'
import { type Allocation, type Level, Stock } from '../catalogue/stock.ts'
import type { ServiceName } from '../common/service.ts'
import { type Order, Orders } from '../order/orders.ts'
import { type Balance, type Wallet, Wallets } from '../payment/wallets.ts'

/** The clients of the services that have a database of their own. */
export type OwnStores = ReadonlyMap<ServiceName, Dure>

/** The records of the order, payment and catalogue services. */
export interface Books {
  readonly orders: ReadonlyMap<string, Order>
  /** The orders that had ended before the other records were read, and have not changed since. */
  readonly settled: ReadonlySet<string>
  /** Customers whose records may be half deleted are `closed`, or not listed. */
  readonly buyers: ReadonlyMap<string, 'open' | 'closed'>
  readonly wallets: ReadonlyMap<string, Stream<Wallet>>
  readonly balances: ReadonlyMap<string, Balance>
  readonly levels: readonly Level[]
  readonly allocations: readonly Allocation[]
}

const toMap = async <Value>(
  rows: AsyncIterable<{ key: string; value: Value }>,
): Promise<Map<string, Value>> =>
  new Map(await Array.fromAsync(rows, ({ key, value }) => [key, value] as const))

/**
 * Returns a function that reads the books from the stores, so it neither needs nor trusts the services. The shop keeps
 * running, so the orders are read first and last, to find those that have changed in between.
 */
export function booksReader(dure: Dure, own: OwnStores): () => Promise<Books> {
  const orders = new Orders(own.get('order') ?? dure)
  const stock = new Stock(own.get('catalogue') ?? dure)
  const wallets = new Wallets(own.get('payment') ?? dure)

  return async () => {
    const before = await toMap(orders.rows.list())
    const customers = await toMap(orders.buyers.list())
    const [streams, balances, { levels, allocations }] = await Promise.all([
      Promise.all(Array.from(customers.keys(), async (id) => [id, await wallets.streams.get(id)] as const)),
      toMap(wallets.balances.list()),
      stock.snapshot(),
    ])
    const after = await toMap(orders.rows.list())
    const settled = [...after.values()].filter(
      ({ id, state }) => state !== 'open' && before.get(id)?.state === state,
    )
    return {
      orders: after,
      settled: new Set(settled.map(({ id }) => id)),
      buyers: await toMap(orders.buyers.list()),
      wallets: new Map(streams),
      balances,
      levels,
      allocations,
    }
  }
}
