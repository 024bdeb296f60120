import { expect, test } from 'vitest'
import { settingsOf } from '../../../../blocks/keyspace/create-keyspace.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'

test('with five copies and the default quorums, a minority fails a read instead of returning an old value', async () => {
  await using cluster = new SimulatedTestCluster(5, 3)
  const [few, many] = [await cluster.open({ node: 1 }), await cluster.open({ node: 4 })]
  await few.createKeyspace('users', { copies: 5 })
  await few.keyspace('users').put('password', 'old')
  await cluster.sleep(2_000)
  await cluster.partition([
    [1, 2],
    [3, 4, 5],
  ])
  await cluster.sleep(5_000)
  await many.keyspace('users').put('password', 'new')
  await expect(few.keyspace('users').get('password')).rejects.toMatchObject({ outcome: 'failed' })
})

test('only the quorums that are given are compared with those of an existing keyspace', async () => {
  await using cluster = new SimulatedTestCluster(3, 1)
  const dure = await cluster.open({ node: 1 })
  await dure.createKeyspace('users', { copies: 5, write: 2, read: 2 })
  await dure.createKeyspace('users', { copies: 5 })
  await expect(dure.createKeyspace('users', { copies: 5, read: 3 })).rejects.toThrow('other settings')
  expect(await settingsOf(dure.store, 'users')).toMatchObject({ write: 2, read: 2 })
})

test('a put without replaces drops no value, and a list hides no sibling', async () => {
  await using cluster = new SimulatedTestCluster(3, 1)
  const dure = await cluster.open({ node: 1 })
  await dure.createKeyspace('carts', { conflicts: 'siblings' })
  const carts = dure.keyspace<string>('carts')
  for (const key of ['a', 'b', 'c', 'a']) await carts.put(key, 'tea')
  await expect(carts.put('a', 'milk')).rejects.toMatchObject({ code: 'unsupported', outcome: 'failed' })
  await carts.delete('a')
  await carts.put('a', 'milk')

  const replaces = await carts.get('b')
  for (const value of ['left', 'right']) await carts.put('b', value, { replaces })
  const listed = (options: object) =>
    Array.fromAsync(carts.list(options), ({ value, siblings = [value] }) => siblings.toSorted().join())
  expect(await listed({ limit: 3, pageSize: 2 })).toEqual(['milk', 'left,right', 'tea'])
  expect(await listed({ reverse: true, pageSize: 1 })).toEqual(['tea', 'left,right', 'milk'])
  await expect(carts.query({ where: (value) => value === 'right' })).rejects.toThrow('has 2 siblings')
  const [entry] = await Array.fromAsync(carts.list({ prefix: 'b' }))
  await expect(carts.put('b', 'both', { replaces: entry as never })).rejects.toThrow(
    /has no context.*the entry that get returned, not one from list/,
  )
})
