import type { Dure } from 'dure'
import { Stock } from '../catalogue/stock.ts'
import { Refusal } from '../common/refusal.ts'

/** The shop's stock, with the `sell` method of `EventualStock`, so that the two can be compared. */
export class StrongStock extends Stock {
  readonly #dure: Dure

  constructor(dure: Dure) {
    super(dure)
    this.#dure = dure
  }

  /** Holds and confirms one item in one transaction. Returns false if none is left. A repeated order takes no more. */
  async sell(sku: string, order: string): Promise<boolean> {
    const line = { sku, order, count: 1, customer: 'guest' }
    try {
      await this.#dure.transact(async (tx) => {
        await this.hold(tx, line, order)
        await this.confirm(tx, line)
      })
      return true
    } catch (error) {
      if (error instanceof Refusal && error.code === 'sold-out') return false
      throw error
    }
  }
}
