import { type Dure, DureError } from 'dure'
import type { Order } from '../order/orders.ts'
import { type Books, booksReader, type OwnStores } from './books.ts'
import { DeletedOrders } from './deleted-orders.ts'
import { type Comparison, compareMoney, compareOrders, compareStock, plus } from './rules.ts'

/** The totals include the orders that have been deleted since the `Audit` was created, so retention does not lower them. */
export interface CompletedAudit {
  readonly verdict: 'balanced' | 'unbalanced'
  readonly orders: Comparison
  readonly money: Comparison
  readonly stock: Comparison
  readonly problems: readonly string[]
  /** The number of orders in each state. */
  readonly states: Readonly<Record<Order['state'], number>>
}

/** The verdict is `unknown` if the books could not be read. */
export type AuditReport = CompletedAudit | { readonly verdict: 'unknown'; readonly reason: string }

/** Compares acknowledged orders, money and stock while the shop runs. */
export class Audit {
  readonly #readBooks: () => Promise<Books>
  /** By customer and order id. They are kept in memory, because a store that loses an order could lose them too. */
  readonly #acknowledged = new Map<string, Map<string, Order>>()
  /** The number of acknowledged orders of customers who have closed their accounts. */
  #forgotten = 0
  readonly #deleted = new DeletedOrders()
  #checking: Promise<AuditReport> | undefined

  constructor(dure: Dure, own: OwnStores = new Map()) {
    this.#readBooks = booksReader(dure, own)
  }

  /** Records that a customer was told that this order is accepted. */
  acknowledge(order: Order): void {
    const orders = this.#acknowledged.get(order.customer) ?? new Map<string, Order>()
    this.#acknowledged.set(order.customer, orders.set(order.id, order))
  }

  /** Records that a customer has asked for their orders to be deleted. */
  forget(customer: string): void {
    this.#forgotten += this.#acknowledged.get(customer)?.size ?? 0
    this.#acknowledged.delete(customer)
  }

  /** Concurrent calls share one check, because each check continues the totals of the one before it. */
  check(): Promise<AuditReport> {
    this.#checking ??= this.#check().finally(() => (this.#checking = undefined))
    return this.#checking
  }

  async #check(): Promise<AuditReport> {
    // An order that is acknowledged later may be missing from the books without being lost.
    const acknowledged = [...this.#acknowledged.values()].flatMap((orders) => [...orders.values()])
    const forgotten = this.#forgotten
    let books: Books
    try {
      books = await this.#readBooks()
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return { verdict: 'unknown', reason: error.message }
    }
    for (const [customer, state] of books.buyers) if (state === 'closed') this.forget(customer)

    this.#deleted.update(books)

    const orders = plus(compareOrders(books, acknowledged), { expected: forgotten, found: forgotten })
    const money = plus(compareMoney(books), this.#deleted.money)
    const stock = plus(compareStock(books), this.#deleted.stock)
    const problems = [...orders.problems, ...money.problems, ...stock.problems]
    const states = { open: 0, ...this.#deleted.states }
    for (const { state } of books.orders.values()) states[state]++
    return {
      verdict: problems.length === 0 ? 'balanced' : 'unbalanced',
      orders,
      money,
      stock,
      problems,
      states,
    }
  }
}

/** The report as text for a terminal. */
export function describeAudit(report: AuditReport): string {
  if (report.verdict === 'unknown') return `the audit cannot check: ${report.reason}`
  if (report.verdict === 'unbalanced') return ['the books do not balance:', ...report.problems].join('\n  ')
  const { states, money, stock } = report
  return `the books balance: ${states.shipped} orders shipped, ${money.found} coins paid, ${stock.found} items sold`
}
