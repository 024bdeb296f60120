/** A write on a node that is cut off, and a search for it: `node scripts/run.js examples/shop/lessons/reviews.ts`. */
import { testCluster } from 'dure/testing'
import { Reviews } from '../user/reviews.ts'

await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1 })
const cutOff = await Reviews.open(await cluster.open({ node: 1 }))
const majority = await Reviews.open(await cluster.open({ node: 2 }))
const search = async (query: string): Promise<string[]> => (await majority.search(query)).map(({ id }) => id)

await cluster.partition([[1], [2, 3]])
await cluster.leader({ among: [2, 3] })
await using _indexing = majority.index(1_000)
await cutOff.write('r-1', { sku: 'tea/green', text: '제주녹차는 최고! It needs no sugar.' })
console.log(`Node 1 is cut off, accepts a review, and shows it: "${(await cutOff.get('r-1'))?.text}"`)
await cluster.sleep(3_000)
console.log('Node 2 searches for "녹차 sugar":', await search('녹차 sugar'))

await cluster.heal()
while ((await search('녹차 sugar')).length === 0) await cluster.sleep(50)
console.log('The partition is healed. Node 2 searches again:', await search('녹차 sugar'))
