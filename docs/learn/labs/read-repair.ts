/** Shows read repair without anti-entropy, on a simulated cluster: `node scripts/run.js docs/learn/labs/read-repair.ts`. */
import { testCluster } from 'dure/testing'

/** Node 5 holds a replica of `alice` and misses a write. Returns the value that it has afterwards. */
async function valueOnNode5({ quorumRead }: { readonly quorumRead: boolean }): Promise<string | undefined> {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1 })
  const viaNode3 = await cluster.open({ node: 3 })
  const viaNode5 = await cluster.open({ node: 5 })
  await viaNode3.createKeyspace('carts', { copies: 3, write: 2, read: 2 })
  // Followers learn of the new keyspace with the leader's next heartbeat.
  await cluster.sleep(200)
  const carts = viaNode3.keyspace<string>('carts')
  await carts.put('alice', 'old', { acknowledge: 3 })

  await cluster.partition([[1, 2, 3, 4], [5]])
  await carts.put('alice', 'new')

  // The network heals for less than the half second after which anti-entropy would start.
  await cluster.heal()
  if (quorumRead) await carts.get('alice', { read: 3 })
  await cluster.partition([[1, 2, 3, 4], [5]])

  return (await viaNode5.keyspace<string>('carts').get('alice', { consistency: 'eventual' })).value
}

console.log('node 5 without a read:', await valueOnNode5({ quorumRead: false }))
console.log('node 5 after a read:  ', await valueOnNode5({ quorumRead: true }))
