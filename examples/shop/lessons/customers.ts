/** Hash partitions, and a search while two nodes are down: `node scripts/run.js examples/shop/lessons/customers.ts`. */
import { testCluster } from 'dure/testing'
import { Refusal } from '../common/refusal.ts'
import { Customers } from '../user/customers.ts'

const names = 'Ann Ben Cho Dara Emil Femi Gus Hana Ivo Jun Kai Lena Min Noor Omar Pia'.split(' ')

await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1 })
const customers = await Customers.open(await cluster.open())
for (const [i, name] of names.entries())
  await customers.save(`c-${i}`, { name, email: `${name.toLowerCase()}@example.com` })
console.log('c-7, from one partition:', (await customers.get('c-7'))?.name)

try {
  await customers.save('c-16', { name: 'Annie', email: 'ann@example.com' })
} catch (error) {
  if (!(error instanceof Refusal)) throw error
  console.log(`Annie cannot sign up: ${error.message}`)
}

async function showAll(): Promise<void> {
  const { entries, missing } = await customers.list()
  const found = entries.map(({ value }) => value.name).sort()
  console.log(`  ${found.join(', ')}`)
  console.log(`  missing partitions: ${missing.join(', ') || 'none'}`)
}

console.log('All customers:')
await showAll()
await cluster.kill(4)
await cluster.kill(5)
// The partitions that still have a majority may need to elect a leader.
await cluster.sleep(5_000)
console.log('The same search while two of five nodes are down:')
await showAll()
