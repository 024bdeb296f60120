import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Dure } from '../../../../app/dure.ts'
import { utf8 } from '../../../../foundation/bytes.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import type { ClientStore } from '../../../client/client-store.ts'

let cluster: SimulatedTestCluster
let dure: Dure
beforeEach(async () => {
  cluster = new SimulatedTestCluster(5, 3)
  dure = await cluster.open()
  await dure.createKeyspace('seats', { split: 'range', at: ['m'] })
})
afterEach(() => dure.close())

const seats = (of = dure) => of.keyspace<number>('seats')
async function taken(): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of seats().list()) keys.push(key)
  return keys
}

test('a release removes the keys of a lease from all partitions, also after a split and a restart', async () => {
  const lease = await dure.store.lease({ ttlMs: 6_000 })
  for (const key of ['a', 'd', 'e', 'z']) await seats().put(key, 1, { lease })
  await seats().put('e', 2)
  await dure.splitKeyspace('seats', { at: 'c' })
  for (const node of [1, 2, 3, 4, 5]) await cluster.kill(node)
  for (const node of [1, 2, 3, 4, 5]) await cluster.start(node)
  await cluster.sleep(8_000)
  expect(await taken()).toEqual(['a', 'd', 'e', 'z'])
  await lease.release()
  expect(await taken()).toEqual(['e'])
})

test('the keys of a dead lease holder are removed after the TTL, and no record of the lease remains', async () => {
  const holder = await cluster.open()
  const lease = await holder.store.lease({ ttlMs: 3_000 })
  await seats(holder).commit({ operations: ['a', 'z'].map((key) => ({ kind: 'put', key, value: 1, lease })) })
  ;(holder.store as ClientStore).abandon()
  await cluster.sleep(2_500)
  expect(await taken()).toEqual(['a', 'z'])
  await cluster.sleep(1_500)
  expect(await taken()).toEqual([])
  for await (const row of dure.store.range(prefixRange(utf8('+shar')))) expect(row).toBeUndefined()
})

test('a put with a released lease is refused, whether or not its partition has seen that lease', async () => {
  const { manualLeases } = dure.store as ClientStore
  const own = await dure.store.lease({ ttlMs: 10_000 })
  // Refer to the lease by ID, as an HTTP client does, so that only the cluster can tell that it has ended.
  const lease = manualLeases.named(own.id)
  await seats().put('a', 1, { lease })
  await own.release()
  for (const key of ['a', 'z'])
    await expect(seats().put(key, 1, { lease })).rejects.toMatchObject({ code: 'lease-lost' })
})

test('a refused put with a future lease id does not affect the lease that later gets that id', async () => {
  const { manualLeases } = dure.store as ClientStore
  const grant = () => cluster.run(async () => Number((await manualLeases.grant(60_000)).id))
  await seats().put('a', 0)
  await cluster.sleep(2_000)
  let id = await grant()
  const guessed = id + 10
  const put = () => seats().put('a', 1, { lease: manualLeases.named(`${guessed}`) })
  await expect(put()).rejects.toMatchObject({ code: 'lease-lost', outcome: 'failed' })
  while (id < guessed) id = await grant()
  expect(id).toBe(guessed)
  await put()
})

test('releasing a lease resolves the transaction of a dead client that has locked one of its keys', async () => {
  // Try a range of delays, so that in some runs the client dies after locking the key but before committing.
  for (let delayMs = 1; delayMs < 30; delayMs += 2) {
    const [other, lease] = [await cluster.open(), await dure.store.lease({ ttlMs: 60_000 })]
    const { version } = await seats().put('z', 1, { lease })
    for (const key of ['a', 'y']) await seats(other).put(key, 0)
    const lost = seats(other)
      .commit({ comparisons: [{ key: 'z', version }], operations: [{ kind: 'put', key: 'a', value: 1 }] })
      .catch((error) => expect(error.code).not.toBe('invalid'))
    await cluster.sleep(delayMs)
    ;(other.store as ClientStore).abandon()
    await lease.release()
    expect(await taken()).toEqual(['a', 'y'])
    await lost
  }
})
