import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { intentKey } from '../../../protocols/partitions/intent.ts'
import { DrivenCluster } from './testing/driven-cluster.ts'

const refused = { code: 'disk', outcome: 'failed' }

/** Gives the nodes' disks this much free space, and waits until their peers know it. */
function leaveFree(cluster: DrivenCluster, mebibytes: number, ...nodes: number[]): Promise<void> {
  for (const node of nodes)
    cluster.node(node).groups[0]!.table.diskSpace = () => ({
      freeBytes: mebibytes * 2 ** 20,
      sizeBytes: 2 ** 34,
    })
  return cluster.sleep(3_000)
}

test('nearly full disks refuse new data of every kind, and serve reads and deletes', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 3 })
  return cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('split', { split: 'range', at: ['m'] })
    await dure.createKeyspace('quorum', { copy: 'quorum' })
    await dure.createKeyspace('primary', { copy: 'primary' })
    const keyspaces = ['plain', 'split', 'quorum', 'primary'].map((name) => dure.keyspace(name))
    for (const keyspace of keyspaces) for (const key of ['a', 'b', 'z']) await keyspace.put(key, 1)
    const [mails, files, split] = [dure.queue<string>('mails'), dure.blobs('files'), keyspaces[1]!]
    await mails.addMany(['alice', 'bob'])
    await files.put('old', new Uint8Array(1_000))
    await leaveFree(cluster, 100, 1, 2, 3)

    for (const keyspace of keyspaces) {
      await expect(keyspace.put('c', 2)).rejects.toMatchObject(refused)
      expect(await keyspace.get('a')).toMatchObject({ value: 1 })
      await keyspace.delete('a')
      expect(await keyspace.get('a')).toMatchObject({ value: undefined })
    }
    await expect(dure.store.put(intentKey(utf8('plain\0a')), utf8('malformed'))).rejects.toMatchObject(
      refused,
    )
    await expect(mails.add('carol')).rejects.toMatchObject(refused)
    await expect(dure.topic('orders').publish(1)).rejects.toMatchObject(refused)
    await expect(files.put('new', new Uint8Array(1_000))).rejects.toMatchObject({ code: 'disk' })
    const putBoth = dure.transact(async (tx) => ['c', 'y'].map((key) => tx.put(split, key, 2)))
    await expect(putBoth).rejects.toMatchObject({ code: 'disk' })

    await dure.transact(async (tx) => ['b', 'z'].map((key) => tx.delete(split, key)))
    expect(await split.get('z')).toMatchObject({ value: undefined })
    expect(await files.delete('old')).toBeTruthy()
    const handled: string[] = []
    const worker = await mails.work(({ data }) => void handled.push(data))
    await cluster.sleep(3_000)
    await worker.close()
    expect(handled.toSorted()).toEqual(['alice', 'bob'])
    expect(await mails.count()).toMatchObject({ waiting: 0, running: 0 })
    await dure.deleteKeyspace('split')

    await leaveFree(cluster, 1_000, 1, 2, 3)
    await keyspaces[0]!.put('c', 2)
  })
})

test('full disks refuse nothing while a majority has room, whichever node leads', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 3 })
  return cluster.play(async () => {
    const orders = cluster.open().keyspace('orders')
    const leader = cluster.node(1).status.leader_id!
    const [second, third] = [1, 2, 3].filter((node) => node !== leader) as [number, number]
    await leaveFree(cluster, 100, second)
    await orders.put('a', 1)
    await leaveFree(cluster, 100, third)
    await expect(orders.put('a', 2)).rejects.toThrow(`nearly full on nodes ${second}, ${third}`)
    await leaveFree(cluster, 1_000, third)
    await orders.put('a', 3)
    cluster.kill(third)
    await cluster.sleep(5_000)
    await expect(orders.put('a', 4)).rejects.toMatchObject(refused)
  })
})

test('nearly full disks let started sagas finish, and let workers change their limits', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1 })
  return cluster.play(async () => {
    const dure = cluster.open()
    const order = dure.saga('order', async (steps) => {
      await steps.step('pay', () => 'paid')
      return steps.step('ship', () => 'shipped')
    })
    const run = await order.start(null, { id: 'a' })
    const before = dure.queue('mails', { perKey: { concurrency: 1 } })
    await (await before.work(() => {})).close()
    await before.addMany([1, 2], { key: 'alice' })
    await leaveFree(cluster, 100, 1)

    await expect(order.start(null, { id: 'b' })).rejects.toMatchObject(refused)
    await order.work()
    expect(await run.result()).toBe('shipped')
    await expect(order.start(null, { id: 'b' })).rejects.toMatchObject(refused)
    const mails = dure.queue('mails', { perKey: { concurrency: 2 } })
    await expect(mails.add(3, { key: 'alice' })).rejects.toMatchObject(refused)
    await mails.pause()
    await mails.resume()
    await mails.work(() => {}, { perSecond: 10 })
    await cluster.sleep(3_000)
    expect(await mails.count()).toMatchObject({ waiting: 0, running: 0 })
    await dure.close()
  })
})
