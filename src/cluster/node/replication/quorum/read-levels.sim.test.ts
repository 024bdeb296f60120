import { expect, test } from 'vitest'
import type { LeaderlessOptions } from '../../../../blocks/keyspace/create-keyspace.ts'
import { encodeKey } from '../../../../blocks/keyspace/key-codec.ts'
import { readLevels } from '../../../../blocks/keyspace/keyspace-guarantees.ts'
import type { DureError } from '../../../../foundation/errors.ts'
import { writesOf } from '../../../../ports/key-value/read-session.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { ring } from '../../../../protocols/placement/ring.ts'
import { SIBLINGS_MAX } from '../../../../protocols/quorum/siblings.ts'

/** Two clients of one keyspace: one connected to node 1, which `cut` isolates, and one connected to node 3. */
async function twoServices(options?: LeaderlessOptions) {
  const cluster = new SimulatedTestCluster(3, 7)
  const [first, dure] = [await cluster.open({ node: 1 }), await cluster.open({ node: 3 })]
  if (options !== undefined) await dure.createKeyspace('data', options)
  await cluster.sleep(5_000)
  const cut = () => cluster.partition([[1], [2, 3]])
  return { cluster, dure, cut, alone: first.keyspace<number>('data'), joined: dure.keyspace<number>('data') }
}

const unanswered = { retryable: true, outcome: 'failed' }
const available = { write: 1, read: 1 }

test.for([undefined, available])(
  'a token shows its writes and deletes in another service, or the read fails: %j',
  async (options) => {
    const { cluster, dure, cut, alone, joined } = await twoServices(options)
    const session = dure.session()
    const read = (key: string) =>
      alone.get(key, { consistency: 'read-your-writes', session: dure.session(session.token) })
    for (const key of ['kept', 'changed', 'deleted']) await joined.put(key, 1, { session })
    await cluster.sleep(1_000)
    await cut()
    await joined.put('changed', 2, { session })
    await joined.delete('deleted', { session })
    expect((await alone.get('changed', { consistency: 'eventual' })).value).toBe(1)
    expect((await read('kept')).value).toBe(1)
    await expect(read('changed')).rejects.toMatchObject(unanswered)
    await expect(read('deleted')).rejects.toMatchObject(unanswered)
    await cluster.heal()
    expect([(await read('changed')).value, (await read('deleted')).value]).toEqual([2, undefined])
  },
)

test('a session includes the writes of its transactions, and never weakens a strong read', async () => {
  const { dure, cut, alone, joined } = await twoServices()
  const session = dure.session()
  await cut()
  await expect(alone.get('a', { session })).rejects.toMatchObject(unanswered)
  await expect(alone.get('a', { consistency: 'causal' })).rejects.toMatchObject(unanswered)
  await dure.transact((tx) => tx.put(joined, 'a', 1), { session })
  await expect(alone.get('a', { session, consistency: 'eventual' })).rejects.toMatchObject(unanswered)
})

test('a newer addition by another client is not mistaken for that of the session', async () => {
  const { cluster, dure, cut, alone, joined } = await twoServices({ ...available, type: 'counter' })
  const session = dure.session()
  await cut()
  await joined.update('a', (count) => count.add(1), { session, timeoutMs: 500 })
  await alone.update('a', (count) => count.add(10))
  await expect(alone.get('a', { session })).rejects.toMatchObject(unanswered)
  await cluster.heal()
  expect((await alone.get('a', { session })).value).toBe(11)
})

test('a node that has not yet applied the creation of a keyspace does not refuse an update of it', async () => {
  const { cluster, dure, cut, alone, joined } = await twoServices()
  const add = () => alone.update('a', (count) => count.add(2))
  await expect(add()).rejects.toThrow('data is an ordinary keyspace')
  await cut()
  await dure.createKeyspace('data', { type: 'counter' })
  await cluster.heal()
  await add()
  expect((await joined.get('a', { read: 3 })).value).toBe(2)
})

test('a session token with a future version does not advance the version of a key', async () => {
  const { dure, joined } = await twoServices(available)
  const session = dure.session()
  const future = (await joined.put('a', 1)).version + 2 ** 40
  writesOf(session)!.wrote(encodeKey('data', 'a'), future)
  expect((await joined.put('a', 2, { session })).version).toBeLessThan(future)
  expect((await joined.get('a', { session })).value).toBe(2)
})

test('a call can wait for more replicas than the default, but not for more than exist', async () => {
  const { cut, alone, joined } = await twoServices(available)
  await expect(joined.get('a', { read: 4 })).rejects.toThrow('read is 4, and there are 3 copies')
  await expect(joined.put('a', 1, { acknowledge: 4 })).rejects.toThrow('acknowledge is 4, and there are 3')
  await cut()
  await joined.put('a', 1, { acknowledge: 2 })
  expect((await joined.get('a', { read: 2 })).value).toBe(1)
  expect((await alone.get('a')).exists).toBe(false)
  await expect(alone.get('a', { read: 2 })).rejects.toMatchObject(unanswered)
  await expect(joined.put('a', 2, { acknowledge: 3 })).rejects.toMatchObject({ outcome: 'unknown' })
})

test('a larger read quorum does not allow a causal read on a keyspace with sloppy quorums', async () => {
  const { joined } = await twoServices({ write: 2, read: 1 })
  await expect(joined.get('a', { consistency: 'causal', read: 2 })).rejects.toThrow(
    'does not support a causal read',
  )
})

test('a node that is not a replica of the key does not count towards acknowledge', async () => {
  const { cut, alone } = await twoServices({ ...available, copies: 2, conflicts: 'siblings' })
  const nodes = ring(['1', '2', '3'])
  const key = [...'abcdefghijklmnop'].find((each) => !nodes.nodesFor(each, 2).includes('1'))!
  await cut()
  await alone.put(key, 1)
  await expect(alone.put(key, 1, { acknowledge: 1 })).rejects.toMatchObject({ outcome: 'unknown' })
})

test('each keyspace does what its guarantees say, and refuses the rest', async () => {
  const { dure } = await twoServices()
  const kinds = [
    undefined,
    { split: 'ring', partitions: 2 },
    { copy: 'primary' },
    { copy: 'primary', acknowledge: 1 },
    {},
    available,
    { conflicts: 'siblings' },
  ] as const
  const outcome = (call: Promise<unknown>) =>
    call.then(
      () => 'done',
      ({ code }: DureError) => code,
    )
  const strongest = []
  for (const [i, options] of kinds.entries()) {
    if (options !== undefined) await dure.createKeyspace(`kind-${i}`, options)
    const keyspace = dure.keyspace(`kind-${i}`)
    const { reads, conditionalWrites } = await keyspace.guarantees()
    const session = dure.session()
    const { version } = await keyspace.put('a', 1, { session })
    for (const consistency of readLevels) {
      const read = keyspace.get('a', { consistency, ...(consistency === 'read-your-writes' && { session }) })
      expect(await outcome(read), `${i} ${consistency}`).toBe(
        reads.includes(consistency) ? 'done' : 'unsupported',
      )
    }
    expect(await outcome(keyspace.put('a', 2, { ifVersion: version, session }))).toBe(
      conditionalWrites ? 'done' : 'unsupported',
    )
    strongest.push(reads[0])
  }
  expect(strongest.join()).toBe('strong,strong,strong,eventual,causal,read-your-writes,read-your-writes')
})

test('a put replaces only the siblings that its writer saw, and their number is limited', async () => {
  const { joined: carts } = await twoServices({ conflicts: 'siblings' })
  const empty = await carts.get('a')
  for (let i = 0; i < SIBLINGS_MAX; i++) await carts.put('a', i, { replaces: empty })
  await expect(carts.put('a', 0, { replaces: empty })).rejects.toMatchObject({
    code: 'invalid',
    outcome: 'failed',
  })
  const all = await carts.get('a')
  expect(all.exists && all.siblings).toHaveLength(SIBLINGS_MAX)
  await expect(carts.put('b', 0, { replaces: all })).rejects.toThrow('the entry of another key')
  const swollen = { ...all, context: all.context + ',1.a:1'.repeat(2_000) }
  await expect(carts.put('a', 0, { replaces: swollen })).rejects.toThrow('names 2032 siblings')
  // Two clients write alternately, each with a causal context that does not include the other's latest write.
  const seen = [all, all]
  for (let i = 100; i < 140; i++) {
    await carts.put('a', i, { replaces: seen[i % 2]! })
    seen[i % 2] = await carts.get('a')
  }
  expect(seen[1]).toMatchObject({ siblings: [138, 139] })
  await carts.delete('a', { replaces: seen[0]! })
  expect((await carts.get('a')).value).toBe(139)
})
