/** Three nodes, a catalogue, its events, and two searches: `node bin/run.js examples/products/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { Catalogue } from './catalogue.ts'

const products = {
  'books/p-1': { name: 'A history of the telephone', price: 24, createdAt: '2026-01-12' },
  'books/p-2': { name: 'Soups', price: 15, createdAt: '2026-02-03' },
  'devices/p-3': { name: 'Phone 9', price: 640, createdAt: '2026-03-20' },
  'music/p-4': { name: 'Saxophone', price: 890, createdAt: '2026-02-27' },
}

await using cluster = await testCluster({ nodes: 3 })
const catalogue = await Catalogue.open(await cluster.open())
for (const [key, product] of Object.entries(products)) await catalogue.save(key, product)

console.log('events')
for await (const { data } of catalogue.changes.read({ follow: false }))
  console.log(`  ${data.kind} ${data.key}`)
console.log('books, cheapest first')
for (const { value } of (await catalogue.inCategory('books')).entries)
  console.log(`  ${value.price}  ${value.name}`)
console.log('"phone" in all categories, newest first')
for (const { value } of (await catalogue.search('phone')).entries)
  console.log(`  ${value.createdAt}  ${value.name}`)
