import type { Books } from './books.ts'
import { compareMoney, compareStock, plus, type Totals } from './rules.ts'

/** Closing an account deletes its orders. This keeps their totals, as the last audit that saw them found them. */
export class DeletedOrders {
  money: Totals = { expected: 0, found: 0 }
  stock: Totals = { expected: 0, found: 0 }
  readonly states = { shipped: 0, cancelled: 0 }
  #previous: Books | undefined

  /** Adds the orders that the previous books had, and these no longer have. */
  update(books: Books): void {
    const previous = this.#previous ?? books
    this.#previous = books
    const orders = new Map([...previous.orders].filter(([id]) => !books.orders.has(id)))
    if (orders.size === 0) return
    this.money = plus(this.money, compareMoney({ ...previous, orders }))
    this.stock = plus(this.stock, compareStock({ ...previous, orders }))
    for (const { state } of orders.values()) if (state !== 'open') this.states[state]++
  }
}
