import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Dure } from '../../../../app/dure.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import type { ClientStore } from '../../../client/client-store.ts'

let cluster: SimulatedTestCluster
let dure: Dure
beforeEach(async () => {
  cluster = new SimulatedTestCluster(3, 3)
  dure = await cluster.open()
  await dure.createKeyspace('accounts', { split: 'range', at: ['m'] })
})
afterEach(() => dure.close())

test('a transaction changes keys of several partitions at one moment, and reads them so', async () => {
  const accounts = dure.keyspace<number>('accounts')
  await accounts.put('alice', 100)
  await accounts.put('zoe', 0)
  const moved = await dure.transact(
    async (tx) => {
      const [alice, zoe] = await tx.get(accounts, ['alice', 'zoe'])
      tx.put(accounts, 'alice', alice!.value! - 30)
      tx.put(accounts, 'zoe', zoe!.value! + 30)
      return alice!.value!
    },
    { idempotencyKey: 'transfer-1' },
  )
  expect(moved).toBe(100)
  expect((await accounts.get('alice')).value).toBe(70)
  expect((await accounts.get('zoe')).value).toBe(30)
  const result = await accounts.commit({
    comparisons: [{ key: 'bob', version: absent }],
    operations: [
      { kind: 'put', key: 'bob', value: 1 },
      { kind: 'delete', key: 'zoe' },
    ],
  })
  expect(result).toMatchObject({ committed: true, existed: [false, true] })
  expect((await accounts.get('zoe')).exists).toBe(false)
})

test('a client that dies while it holds keys does not block others for long', async () => {
  const write = (of: Dure, value: number) => {
    const accounts = of.keyspace<number>('accounts')
    return of.transact(
      async (tx) => {
        tx.put(accounts, 'alice', value)
        tx.put(accounts, 'zoe', value)
      },
      { timeoutMs: 2_000 },
    )
  }
  // Abandon the client after different delays, so that one run leaves a key locked by an undecided transaction.
  for (const delayMs of [3, 5, 7]) {
    const other = await cluster.open()
    await other.keyspace('accounts').get('alice')
    const lost = write(other, 0)
    await cluster.sleep(delayMs)
    ;(other.store as ClientStore).abandon()
    await lost.catch(() => {})
    await write(dure, delayMs)
    expect((await dure.keyspace('accounts').get('zoe')).value).toBe(delayMs)
  }
})
