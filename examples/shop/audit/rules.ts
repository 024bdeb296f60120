/** What must hold in the shop's books at all times. */
import type { Order } from '../order/orders.ts'
import type { Books } from './books.ts'

/** Two totals that come from different records. */
export interface Totals {
  expected: number
  found: number
}

export interface Comparison extends Totals {
  /** Also has the differences that cancel out in the totals. */
  readonly problems: string[]
}

export const plus = <Sum extends Totals>(sum: Sum, { expected, found }: Totals): Sum => ({
  ...sum,
  expected: sum.expected + expected,
  found: sum.found + found,
})

/** Every order that a customer was told is accepted is stored, with the same price, until the account is closed. */
export function compareOrders({ orders, buyers }: Books, acknowledged: readonly Order[]): Comparison {
  const problems = acknowledged
    .filter(({ customer }) => buyers.get(customer) !== 'closed')
    .filter(({ id, total }) => orders.get(id)?.total !== total)
    .map(({ id, total }) => `order ${id} was acknowledged for ${total} coins, and is missing or has changed`)
  return { expected: acknowledged.length, found: acknowledged.length - problems.length, problems }
}

/** Shipped orders are paid once, nothing else is paid, and the projection agrees with the events. */
export function compareMoney(books: Books): Comparison {
  const result: Comparison = { expected: 0, found: 0, problems: [] }
  for (const order of books.orders.values()) {
    const paid = books.wallets.get(order.customer)?.state.paid.get(order.id) ?? 0
    compareAmount(books, result, { order, full: order.total, taken: paid, unit: 'coins' })
  }
  for (const [customer, { state, length }] of books.wallets) {
    if (books.buyers.get(customer) !== 'open') continue
    for (const [id, coins] of state.paid) {
      if (coins !== 0 && books.orders.get(id)?.customer !== customer)
        result.problems.push(`${customer} paid ${coins} coins for ${id}, which is not their order`)
    }
    if (state.balance < 0) result.problems.push(`${customer} has ${state.balance} coins`)
    const shown = books.balances.get(customer)
    if (shown?.events === length && shown.balance !== state.balance)
      result.problems.push(`${customer} has ${state.balance} coins, and is shown ${shown.balance}`)
  }
  return result
}

/** Shipped orders have their items, nothing else has left the shelves, and nothing is oversold. */
export function compareStock(books: Books): Comparison {
  const result: Comparison = { expected: 0, found: 0, problems: [] }
  const allocations = books.allocations.filter(({ state }) => state !== 'returned')
  const counts = new Map(
    allocations.map((each) => [`${each.customer}/${each.order}/${each.sku}`, each.count]),
  )
  for (const order of books.orders.values()) {
    for (const { sku, count } of order.lines) {
      const taken = counts.get(`${order.customer}/${order.id}/${sku}`) ?? 0
      compareAmount(books, result, { order, full: count, taken, unit: `of ${sku}` })
    }
  }
  for (const { customer, order, sku, count } of allocations) {
    const isOrdered = books.orders.get(order)?.lines.some((line) => line.sku === sku)
    if (!isOrdered && books.buyers.get(customer) === 'open')
      result.problems.push(`${count} of ${sku} are allocated to ${order}, which did not order them`)
  }
  const bySku = Map.groupBy(allocations, ({ sku }) => sku)
  for (const { sku, delivered, available, archived } of books.levels) {
    const gone = (bySku.get(sku) ?? []).reduce((sum, { count }) => sum + count, archived)
    if (available < 0 || available + gone !== delivered)
      result.problems.push(
        `${delivered} of ${sku} were delivered and ${gone} taken, but ${available} are left`,
      )
  }
  return result
}

interface Amount {
  readonly order: Order
  readonly full: number
  readonly taken: number
  readonly unit: string
}

/** A shipped order has taken its full amount, and a cancelled one nothing. One in progress may have done either. */
function compareAmount({ settled }: Books, result: Comparison, { order, full, taken, unit }: Amount): void {
  const isSettled = settled.has(order.id)
  if (!isSettled && (taken === 0 || taken === full)) return
  const due = isSettled && order.state === 'cancelled' ? 0 : full
  result.expected += due
  result.found += taken
  if (taken !== due)
    result.problems.push(`order ${order.id} is ${order.state}, and took ${taken} ${unit}, not ${due}`)
}
