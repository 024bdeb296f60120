import type { Dure, Keyspace, QueryPage, Topic } from '../../src/entries/index.ts' // 'dure' in a project of your own

export interface Product {
  readonly name: string
  readonly price: number
  /** ISO 8601, so that string order is chronological order. */
  readonly createdAt: string
}

export interface ProductChange {
  readonly kind: 'added' | 'changed' | 'removed'
  readonly key: string
}

/** Products under keys such as `books/p-7`. Each category is stored in one partition. */
export class Catalogue {
  readonly changes: Topic<ProductChange>
  readonly #dure: Dure
  readonly #products: Keyspace<Product>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#products = dure.keyspace<Product>('products')
    this.changes = dure.topic<ProductChange>('product-changes', { key: ({ key }) => key })
  }

  static async open(dure: Dure): Promise<Catalogue> {
    await dure.createKeyspace('products', { split: 'ring', until: '/' })
    return new Catalogue(dure)
  }

  /** The event and the change commit atomically, although they are in different Raft groups. */
  save(key: string, product: Product): Promise<void> {
    return this.#dure.transact(async (tx) => {
      const { exists } = await tx.get(this.#products, key)
      tx.put(this.#products, key, product)
      tx.publish(this.changes, { kind: exists ? 'changed' : 'added', key })
    })
  }

  remove(key: string): Promise<void> {
    return this.#dure.transact(async (tx) => {
      if (!(await tx.get(this.#products, key)).exists) return
      tx.delete(this.#products, key)
      tx.publish(this.changes, { kind: 'removed', key })
    })
  }

  /** Queries one partition, cheapest first. */
  inCategory(category: string, after?: string): Promise<QueryPage<Product>> {
    return this.#products.query({ prefix: `${category}/`, sort: 'price', limit: 20, after })
  }

  /** Queries all partitions, newest first. */
  search(word: string, after?: string): Promise<QueryPage<Product>> {
    const where = ({ name }: Product) => name.toLowerCase().includes(word.toLowerCase())
    return this.#products.query({ where, sort: 'createdAt:desc', limit: 20, after })
  }
}
