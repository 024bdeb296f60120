import { expect, test, vi } from 'vitest'
import { Posts } from '../../examples/posts/posts.ts'
import { testCluster } from '../../src/entries/testing.ts'

test('a node that is cut off takes posts, and the search finds them after the cut', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const cutOff = await Posts.open(await cluster.open({ node: 1 }))
  const others = await Posts.open(await cluster.open({ node: 2 }))
  await using _indexing = others.index(1_000)
  await others.write('p-1', 'Coffee with sugar')
  await cluster.sleep(5_000)
  await cluster.partition([[1], [2, 3]])
  await cutOff.write('p-1', 'Coffee with milk')
  await cutOff.write('p-2', 'Sugar? 녹차 needs none')
  expect(await cutOff.read('p-1')).toBe('Coffee with milk')
  await cluster.sleep(5_000)
  for (const side of [cutOff, others]) expect(await side.search('sugar')).toEqual(['p-1'])
  await cluster.heal()
  await cluster.sleep(15_000)
  for (const side of [cutOff, others]) expect(await side.search('sugar')).toEqual(['p-2'])
  expect(await others.search('녹차')).toEqual(['p-2'])
})

test('an indexer that fails halfway leaves no words of an old text behind', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const keyspaces = vi.spyOn(dure, 'keyspace')
  const posts = await Posts.open(dure)
  const words = keyspaces.mock.results.find(({ value }) => value.name === 'post-words')!.value
  const put = words.put.bind(words)
  words.put = (key: string, id: string) =>
    key === 'tea/p-1' ? Promise.reject(new Error('crashed')) : put(key, id)
  await using _indexing = posts.index(1_000)
  await posts.write('p-1', 'green tea')
  await cluster.sleep(3_000)
  expect(await posts.search('green')).toEqual(['p-1'])
  await posts.write('p-1', 'coffee')
  await cluster.sleep(5_000)
  expect([await posts.search('green'), await posts.search('coffee')]).toEqual([[], ['p-1']])
})
