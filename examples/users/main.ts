/** Five nodes, some users, and a search while two nodes are down: `node bin/run.js examples/users/main.ts`. */
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { Users } from './users.ts'

const names = 'Ann Ben Cho Dara Emil Femi Gus Hana Ivo Jun Kai Lena Min Noor Omar Pia'.split(' ')

await using cluster = await testCluster({ nodes: 5 })
const users = await Users.open(await cluster.open())
for (const [i, name] of names.entries()) {
  const email = `${name.toLowerCase()}@example.com`
  await users.register(`user-${i}`, { name, email, city: i % 2 === 0 ? 'Seoul' : 'Busan' })
}
console.log('user-7:', await users.get('user-7'))

async function showPages(after?: string): Promise<void> {
  const { entries, next, missing } = await users.inCity('Seoul', after)
  const note = missing.length === 0 ? '' : ` (without partition ${missing.join(', ')})`
  console.log(`  ${entries.map(({ value }) => value.name).join(', ')}${note}`)
  if (next !== undefined) await showPages(next)
}

console.log('in Seoul, page by page')
await showPages()
await cluster.kill(4)
await cluster.kill(5)
console.log('the same while two of five nodes are down')
await showPages()
