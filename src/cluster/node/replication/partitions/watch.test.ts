import { expect, test } from 'vitest'
import type { KeyspaceWatch } from '../../../../blocks/keyspace/keyspace-watch.ts'
import type { Cursor } from '../../../../ports/key-value/cursor.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'

test('a watch over partitions shows each change once, even during a split, and resumes from its cursor', async () => {
  const cluster = new SimulatedTestCluster(5, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = (await cluster.open()).keyspace<number>('orders')
  const written = dure.keyspace<number>('orders')
  const keys = ['a', 'd', 'h', 'z']
  let count = 0
  const writeAll = async (): Promise<void> => {
    count++
    for (const key of keys) await written.put(key, count)
  }
  const seen = new Map<string, number[]>(keys.map((key) => [key, []]))
  /** Collects the changes until the last write of every key has been seen. */
  const follow = async (from?: Cursor): Promise<Cursor> => {
    await using watch = orders.watch({ ...(from && { from }) })
    if (from === undefined) await watch.ready
    if (from === undefined) await writeAll()
    for await (const change of watch) {
      if (change.kind === 'put') seen.get(change.key)!.push(change.value)
      if (keys.every((key) => seen.get(key)!.at(-1) === count)) return change.cursor
    }
    throw new Error('it ended')
  }
  let cursor = await follow()
  await writeAll()
  await dure.splitKeyspace('orders', { at: 'c' })
  await writeAll()
  cursor = await follow(cursor)
  await dure.splitKeyspace('orders', { at: 'f' })
  await writeAll()
  await cluster.sleep(1_000)
  await writeAll()
  await follow(cursor)
  for (const key of keys) expect(seen.get(key)).toEqual(Array.from({ length: count }, (_, i) => i + 1))
  await dure.close()
})

test('a watch continues when its keyspace is split, and misses nothing', async () => {
  const cluster = new SimulatedTestCluster(5, 7)
  const dure = await cluster.open()
  await using watch = (await cluster.open()).keyspace<number>('orders').watch()
  const before = await watch.ready
  const written = dure.keyspace<number>('orders')
  await written.put('a', 0)
  await written.delete('a')
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  await written.put('a', 1)
  await written.put('z', 2)
  await dure.splitKeyspace('orders', { at: 'c' })
  await written.put('a', 3)
  expect((await take(watch, 5)).toSorted()).toEqual([0, 1, 2, 3, 'delete'])
  await using again = written.watch({ from: before })
  expect((await take(again, 5)).toSorted()).toEqual([0, 1, 2, 3, 'delete'])
  await dure.close()
})

test('a watch that was cut off while its keyspace was split is shown what happened before that', async () => {
  const cluster = new SimulatedTestCluster(3, 7)
  const dure = await cluster.open()
  await using watch = (await cluster.open({ node: 3 })).keyspace<number>('orders').watch()
  await watch.ready
  await cluster.kill(3)
  const written = dure.keyspace<number>('orders')
  await written.put('a', 0)
  await written.delete('a')
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  for (const value of [1, 2, 3]) await written.put('a', value)
  await cluster.start(3)
  expect(await take(watch, 3)).toEqual([0, 'delete', 1])
  await dure.close()
})

test.each([{ split: 'ring' }, { copy: 'quorum' }, { copy: 'primary' }] as const)(
  'a watch over several keyspaces says that it cannot show one with %j, however busy it is',
  async (settings) => {
    const cluster = new SimulatedTestCluster(3, 7)
    const dure = await cluster.open()
    const everything = { from: new Uint8Array(0), to: undefined }
    const refused = { code: 'unsupported', message: expect.stringContaining('keys of orders') }
    await using watch = dure.store.watch(everything)
    await watch.ready
    await using neighbour = dure.keyspace<number>('orders-2').watch()
    await neighbour.ready
    await dure.createKeyspace('orders', settings)
    const follow = async (): Promise<void> => {
      let left = 30
      for await (const _ of watch) {
        if (--left === 0) return
        await cluster.sleep(200)
        await dure.keyspace('other').put('a', left)
      }
    }
    await expect(follow()).rejects.toMatchObject(refused)
    await expect(dure.store.watch(everything).ready).rejects.toMatchObject(refused)
    await dure.keyspace('orders-2').put('a', 1)
    expect(await take(neighbour, 1)).toEqual([1])
    await dure.close()
  },
)

async function take(watch: KeyspaceWatch<number>, count: number): Promise<unknown[]> {
  const seen: unknown[] = []
  for await (const change of watch) {
    if (seen.push(change.kind === 'put' ? change.value : change.kind) === count) break
  }
  return seen
}
