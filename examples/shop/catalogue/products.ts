import { isDeepStrictEqual } from 'node:util'
import { condition, type Dure, type Keyspace, type QueryPage, type Topic, type Tx } from 'dure'
import { z } from 'zod'
import { type ProductEvent, productEvents } from '../common/contract.ts'
import { Refusal } from '../common/refusal.ts'
import { createPartitioned } from '../common/store.ts'
import { wordsOf } from '../common/words.ts'

/** A condition compares code points, so names are composed like the words of a search. */
const Name = z
  .string()
  .normalize('NFC')
  .trim()
  .max(100)
  .regex(/[\p{L}\p{N}]/u, 'a name needs a letter or a digit')
const SEARCH_WORDS_MAX = 50

export const Product = z.object({
  name: z.object({ en: Name, ko: Name }),
  price: z.int().positive().max(100_000),
  /** Each delivery fills the stock up to this number. */
  shelfSize: z.int().min(0).max(1_000_000),
  /** The number of saves. An edit that names it is refused if another has come first (optimistic concurrency). */
  revision: z.int().min(0).optional(),
})
export type Product = z.infer<typeof Product>

export interface StoredProduct extends Product {
  /** An edit keeps it. Products of an earlier release have none, and count as the oldest. */
  readonly addedAtMs?: number | undefined
}

const sorts = { cheapest: 'price', newest: 'addedAtMs:desc' } as const

export interface ProductSearch {
  readonly q?: string
  readonly category?: string
  readonly sort?: keyof typeof sorts
  /** The `next` of the previous page. */
  readonly after?: string
}

/** Products under keys such as `tea/green`. Each category is stored in one partition. */
export class Products {
  readonly #dure: Dure
  readonly #products: Keyspace<StoredProduct>
  readonly #events: Topic<ProductEvent>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#products = dure.keyspace('shop-products')
    this.#events = productEvents(dure)
  }

  static async open(dure: Dure): Promise<Products> {
    await createPartitioned(dure, 'shop-products', 4)
    return new Products(dure)
  }

  save(sku: string, product: Product): Promise<void> {
    return this.#dure.transact((tx) => this.saveIn(tx, sku, product))
  }

  /** The change and its event commit together, although they are in different Raft groups. */
  async saveIn(tx: Tx, sku: string, product: Product): Promise<void> {
    const { value: before } = await tx.get(this.#products, sku)
    const { revision = 0, addedAtMs } = before ?? { addedAtMs: Date.now() }
    const saved = { ...product, addedAtMs, revision }
    // The retry of a save that has succeeded changes nothing.
    if (isDeepStrictEqual(saved, before)) return
    if ((product.revision ?? revision) !== revision)
      throw new Refusal(
        'conflict',
        `${sku} has changed since you opened it: close the form, and edit it again`,
      )
    tx.put(this.#products, sku, { ...saved, revision: revision + 1 })
    tx.publish(this.#events, { type: 'saved', sku, price: product.price })
  }

  async get(sku: string): Promise<StoredProduct | undefined> {
    return (await this.#products.get(sku)).value
  }

  remove(sku: string): Promise<void> {
    return this.#dure.transact(async (tx) => {
      if (!(await tx.get(this.#products, sku)).exists) return
      tx.delete(this.#products, sku)
      tx.publish(this.#events, { type: 'removed', sku })
    })
  }

  /**
   * Queries the partition of one category, or all partitions (scatter-gather). Each partition filters and sorts its
   * products, and their lists are merged. A stale or partial list is better than none, so any replica may answer, and
   * `missing` lists the partitions that have none left.
   */
  search({
    q = '',
    category,
    sort = 'cheapest',
    after,
  }: ProductSearch = {}): Promise<QueryPage<StoredProduct>> {
    const conditions = wordsOf(q)
      .slice(0, SEARCH_WORDS_MAX)
      .map((word) => condition`(name.en contains ${word} or name.ko contains ${word})`)
    return this.#products.query({
      prefix: category === undefined ? '' : `${category}/`,
      ...(conditions.length > 0 && { where: conditions.join(' and ') }),
      sort: sorts[sort],
      after,
      consistency: 'eventual',
      partial: true,
      timeoutMs: 1_500,
    })
  }
}
