/** Partitioning by category, and scatter-gather: `node bin/run.js examples/shop/lessons/catalogue.ts`. */
import { testCluster } from 'dure/testing'
import { type ProductSearch, Products } from '../catalogue/products.ts'
import { productEvents } from '../common/contract.ts'
import { sampleProducts } from '../demo/sample-data.ts'

await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1 })
const dure = await cluster.open()
const products = await Products.open(dure)
for (const sku of ['books/tea', 'books/notebook', 'pottery/teapot', 'tea/green', 'tea/barley'])
  await products.save(sku, sampleProducts[sku]!)
await products.remove('tea/barley')
// Any replica may answer a search, so give them time to catch up.
await cluster.sleep(1_000)

async function show(search: ProductSearch): Promise<void> {
  const { entries } = await products.search(search)
  for (const { key, value } of entries) console.log(`  ${value.price}  ${value.name.en} (${key})`)
}

console.log('Each change has its event:')
for await (const { data } of productEvents(dure).read({ follow: false }))
  console.log(`  ${data.type} ${data.sku}`)
console.log('Books, from one partition:')
await show({ category: 'books' })
console.log('"tea", from all partitions:')
await show({ q: 'tea' })
