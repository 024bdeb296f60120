import type { Dure, Topic } from 'dure'
import { type Dialect, Kysely, sql } from 'kysely'
import type { Shards } from './servers.ts'

export interface Product {
  readonly category: string
  readonly name: string
  readonly price: number
}

export interface ProductAdded extends Product {
  readonly type: 'product-added'
}

/** An event that is committed, but may not have been published yet. `event` is its JSON. */
interface OutboxRow {
  readonly category: string
  readonly id: string
  readonly event: string
}

interface Tables {
  products: Product
  outbox: OutboxRow
}

const TABLES = [
  `create table products (category varchar(40) not null, name varchar(40) not null, price int not null,
    primary key (category, name))`,
  `create table outbox (category varchar(40) not null, id varchar(40) not null, event text not null,
    primary key (category, id))`,
]

export const catalogueOn = (dialect: Dialect): Kysely<Tables> => new Kysely<Tables>({ dialect })

/** The product system. The shard key is the category, so all products of a category are on one shard. */
export class Catalogue {
  readonly events: Topic<ProductAdded>
  readonly #shards: Shards

  static async create(dure: Dure, shards: Shards): Promise<Catalogue> {
    await shards.each(async (dialect) => {
      for (const text of TABLES) await sql.raw(text).execute(catalogueOn(dialect))
    })
    await shards.rebalance({ products: 'category', outbox: 'category' })
    return new Catalogue(dure, shards)
  }

  private constructor(dure: Dure, shards: Shards) {
    this.events = dure.topic<ProductAdded>('products', { key: ({ category, name }) => `${category}/${name}` })
    this.#shards = shards
  }

  /** No transaction covers both a shard and the topic, so the event is committed to the shard's outbox. */
  async add(product: Product): Promise<void> {
    const { category } = product
    const event = JSON.stringify({ type: 'product-added', ...product } satisfies ProductAdded)
    await this.#shardOf(category)
      .transaction()
      .execute(async (tx) => {
        await tx.insertInto('products').values(product).execute()
        await tx.insertInto('outbox').values({ category, id: crypto.randomUUID(), event }).execute()
      })
  }

  outbox(): Promise<OutboxRow[]> {
    return this.#shards.scatter((dialect) => catalogueOn(dialect).selectFrom('outbox').selectAll().execute())
  }

  /** Moves the events from the outboxes to the topic. An application calls this in a loop. */
  async relay(): Promise<void> {
    for (const { category, id, event } of await this.outbox()) {
      // After a crash between these two steps, the idempotency key prevents a second event.
      await this.events.publish(JSON.parse(event), { idempotencyKey: id })
      await this.#shardOf(category)
        .deleteFrom('outbox')
        .where('category', '=', category)
        .where('id', '=', id)
        .execute()
    }
  }

  /** The query names the shard key, so one shard answers it. */
  inCategory(category: string): Promise<Product[]> {
    return this.#shardOf(category)
      .selectFrom('products')
      .selectAll()
      .where('category', '=', category)
      .orderBy('price')
      .execute()
  }

  /** The cheapest products whose name contains `word`. They may be on any shard, so all shards are asked. */
  search(word: string, limit: number): Promise<Product[]> {
    const pattern = `%${word.replaceAll(/[\\%_]/g, '\\$&')}%`
    return this.#shards.scatter(
      (dialect) =>
        catalogueOn(dialect)
          .selectFrom('products')
          .selectAll()
          .where('name', 'like', pattern)
          .orderBy('price')
          .limit(limit)
          .execute(),
      { orderBy: 'price', limit },
    )
  }

  #shardOf(category: string): Kysely<Tables> {
    return catalogueOn(this.#shards.on(category))
  }
}
