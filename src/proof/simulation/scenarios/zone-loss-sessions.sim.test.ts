import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { DrivenCluster } from './testing/driven-cluster.ts'

/** Zone a has the nodes 1 and 4. */
const sixNodes = () => new DrivenCluster(1, { nodeCount: 6, zones: ['a', 'b', 'c'] })
const quorum = { copy: 'quorum', write: 2, read: 2 } as const
const keys = ['alice', 'bob', 'carol']

test('session reads of counters and siblings survive the loss of a zone', () => {
  const cluster = sixNodes()
  return cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('likes', { ...quorum, type: 'counter' })
    await dure.createKeyspace('carts', { ...quorum, conflicts: 'siblings' })
    const session = dure.session()
    const add = (key: string) => dure.store.update!(utf8(`likes\0${key}`), [['add', 1]], { session })
    for (const key of keys) await dure.keyspace('carts').put(key, 'tea', { session })
    for (const key of keys) await add(key)
    cluster.kill(1, 4)
    await cluster.sleep(3_000)
    for (const key of keys) {
      await add(key)
      const resumed = { session: dure.session(session.token) }
      expect(await dure.keyspace('likes').get(key, resumed)).toMatchObject({ value: 2 })
      expect(await dure.keyspace('carts').get(key, resumed)).toMatchObject({ value: 'tea' })
    }
  })
})

test('a session read fails instead of missing a write that only the lost zone has stored', () => {
  const cluster = sixNodes()
  return cluster.play(async () => {
    const [inside, outside] = [cluster.open(1), cluster.open(2)]
    await inside.createKeyspace('carts', { ...quorum, conflicts: 'siblings' })
    const session = inside.session()
    await inside.keyspace('carts').put('alice', 'tea', { session })
    const replaces = await inside.keyspace('carts').get('alice')
    cluster.partition([1, 4], [2, 3, 5, 6])
    await cluster.sleep(3_000)
    await inside.keyspace('carts').put('alice', 'coffee', { session, replaces })
    // A later write to several zones must not hide the earlier one.
    await outside.keyspace('carts').put('alice', 'milk', { session, replaces })
    await expect(outside.keyspace('carts').get('alice', { session })).rejects.toThrow('too few replicas')
  })
})
