import type { Dure } from 'dure'
import { Catalogue, catalogueOn, type Product, type ProductAdded } from './catalogue.ts'
import type { Placement, QueryResult } from './measurements.ts'
import type { Narrator } from './narrator.ts'
import type { Shards } from './servers.ts'
import { waitUntil } from './wait-until.ts'

const PRODUCTS: readonly Product[] = [
  { category: 'beverages', name: 'barley tea', price: 4 },
  { category: 'beverages', name: 'rice punch', price: 5 },
  { category: 'beverages', name: 'green tea', price: 12 },
  { category: 'ceramics', name: 'teacup', price: 9 },
  { category: 'ceramics', name: 'rice bowl', price: 14 },
  { category: 'ceramics', name: 'teapot', price: 38 },
  { category: 'desserts', name: 'honey cookie', price: 3 },
  { category: 'desserts', name: 'tea biscuit', price: 6 },
  { category: 'books', name: 'cookbook', price: 21 },
  { category: 'books', name: 'history of tea', price: 18 },
  { category: 'gifts', name: 'paper fan', price: 8 },
  { category: 'gifts', name: 'tea sampler', price: 25 },
]
const NEW_PRODUCT: Product = { category: 'beverages', name: 'citron tea', price: 7 }
const QUERIES = { category: 'ceramics', word: 'tea', limit: 5 }

/** The product system: shards by category, an event for each new product, and a search of all shards. */
export async function showProducts(dure: Dure, shards: Shards, narrator: Narrator): Promise<void> {
  narrator.begin('categories', PRODUCTS.length)
  const catalogue = await Catalogue.create(dure, shards)
  for (const product of PRODUCTS) await catalogue.add(product)
  await catalogue.relay()
  narrator.categories(await readPlacement(shards))

  narrator.begin('event', NEW_PRODUCT)
  const received: ProductAdded[] = []
  await using _consumer = await catalogue.events.subscribe(
    'newsletter',
    ({ data }) => void received.push(data),
    { from: 'now' },
  )
  await catalogue.add(NEW_PRODUCT)
  const beforeRelay = { outbox: (await catalogue.outbox()).length, received: received.length }
  await catalogue.relay()
  await waitUntil('the consumer receives the event', () => received.length > 0)
  const afterRelay = { outbox: (await catalogue.outbox()).length, received: received.length }
  narrator.event(beforeRelay, afterRelay, received)

  narrator.begin('search', QUERIES)
  const inCategory = await observe(shards, () => catalogue.inCategory(QUERIES.category))
  const search = await observe(shards, () => catalogue.search(QUERIES.word, QUERIES.limit))
  narrator.search(inCategory, search, await readPlacement(shards))
}

/** Reads each database directly, without the router. */
async function readPlacement(shards: Shards): Promise<Placement> {
  const placement = new Map<string, Product[]>()
  await shards.each(async (dialect, shard) => {
    placement.set(shard, await catalogueOn(dialect).selectFrom('products').selectAll().execute())
  })
  return placement
}

async function observe(shards: Shards, query: () => Promise<Product[]>): Promise<QueryResult> {
  const before = await countReads(shards)
  const products = await query()
  const after = await countReads(shards)
  return { products, asked: [...after.keys()].filter((shard) => after.get(shard)! > before.get(shard)!) }
}

async function countReads(shards: Shards): Promise<Map<string, number>> {
  const counts = new Map<string, number>()
  for (const [shard, servers] of Object.entries(await shards.status())) {
    const total = servers.reduce((sum, { reads }) => sum + reads, 0)
    counts.set(shard, total)
  }
  return counts
}
