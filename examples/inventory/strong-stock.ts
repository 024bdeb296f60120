import type { Dure, Keyspace } from '../../src/entries/index.ts' // 'dure' in a project of your own

/** Never oversells. It sells nothing while it cannot reach a majority of the nodes. */
export class StrongStock {
  readonly #dure: Dure
  readonly #stock: Keyspace<number>

  constructor(dure: Dure) {
    this.#dure = dure
    this.#stock = dure.keyspace('stock')
  }

  async left(sku: string): Promise<number> {
    return (await this.#stock.get(sku)).value ?? 0
  }

  async deliver(sku: string, count: number, delivery: string): Promise<void> {
    await this.#dure.transact(
      async (tx) => {
        tx.put(this.#stock, sku, ((await tx.get(this.#stock, sku)).value ?? 0) + count)
      },
      { idempotencyKey: `delivery/${delivery}/${sku}` },
    )
  }

  /** Sells one item, if any is left. A repeated order gets its original result. */
  sell(sku: string, order: string): Promise<boolean> {
    return this.#dure.transact(
      async (tx) => {
        const { value: left = 0 } = await tx.get(this.#stock, sku)
        if (left > 0) tx.put(this.#stock, sku, left - 1)
        return left > 0
      },
      { idempotencyKey: `sale/${order}/${sku}` },
    )
  }
}
