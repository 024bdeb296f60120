/** Partitioning by category, and scatter-gather: `node scripts/run.js examples/shop/lessons/catalogue.ts`. */
import { testCluster } from 'dure/testing'
import { type ProductSearch, Products } from '../catalogue/products.ts'
import { productEvents } from '../common/contract.ts'
import { sampleProducts } from '../demo/sample-data.ts'

await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1 })
const dure = await cluster.open()
const products = await Products.open(dure)
for (const sku of ['gifts/tea-book', 'gifts/notebook', 'ceramics/teapot', 'tea/green', 'tea/barley'])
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
console.log('Gifts, from one partition:')
await show({ category: 'gifts' })
console.log('"tea", from all partitions:')
await show({ q: 'tea' })
