import { expect, test } from 'vitest'
import { Catalogue } from '../../examples/products/catalogue.ts'
import { Users } from '../../examples/users/users.ts'
import { testCluster } from '../../src/entries/testing.ts'

test('each change of a product has its event, and a search shows the newest first', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const catalogue = await Catalogue.open(await cluster.open())
  for (const [i, key] of ['books/1', 'toys/2', 'music/3', 'toys/2'].entries())
    await catalogue.save(key, { name: 'Phone', price: i, createdAt: `2026-01-1${i}` })
  await catalogue.remove('music/3')
  expect((await catalogue.search('phone')).entries.map(({ key }) => key)).toEqual(['toys/2', 'books/1'])
  expect((await catalogue.inCategory('books')).entries).toHaveLength(1)
  const kinds: string[] = []
  for await (const { data } of catalogue.changes.read()) if (kinds.push(data.kind) === 5) break
  expect(kinds.toSorted()).toEqual(['added', 'added', 'added', 'changed', 'removed'])
})

test('one of several users gets an address, and a search finds that one', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const users = await Users.open(await cluster.open())
  const ids = ['a', 'b', 'c']
  const won = await Promise.all(
    ids.map((name) => users.register(name, { name, email: 'x@example.com', city: 'Seoul' })),
  )
  expect(won.filter(Boolean)).toHaveLength(1)
  const name = ids[won.indexOf(true)]
  expect(await users.inCity('Seoul')).toMatchObject({ entries: [{ value: { name } }], missing: [] })
})
