/** Writes a post on a node that is cut off, and searches for it: `node bin/run.js examples/posts/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { Posts } from './posts.ts'

await using cluster = await testCluster({ nodes: 3 })
const cutOff = await Posts.open(await cluster.open({ node: 1 }))
const others = await Posts.open(await cluster.open({ node: 2 }))
await using _indexing = others.index(1_000)

await cluster.partition([[1], [2, 3]])
await cutOff.write('p-1', 'Green tea needs no sugar')
console.log(`Node 1 is cut off, accepts a post, and shows it: "${await cutOff.read('p-1')}"`)
console.log('Node 2 searches for "sugar":', await others.search('sugar'))

await cluster.heal()
while ((await others.search('sugar')).length === 0) await cluster.sleep(50)
console.log('The partition is healed. Node 2 searches for "sugar":', await others.search('sugar'))
