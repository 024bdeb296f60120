import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Call } from '../../../src/engines/core/call.ts'
import { Connections } from '../../../src/engines/etcd/connection/connections.ts'
import { Keys } from '../../../src/engines/etcd/keys.ts'
import { openEtcdTarget } from '../../../src/engines/etcd/migration-target.ts'
import { Rpc } from '../../../src/engines/etcd/rpc.ts'
import { encodeTransaction } from '../../../src/engines/etcd/wire/key-value-messages.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { STORE_FORMAT } from '../../../src/ports/key-value/store-format.ts'
import { absent } from '../../../src/ports/key-value/version.ts'
import { EtcdCluster, etcdPrograms, openStore, requireEtcd } from '../../support/servers/etcd-cluster.ts'

const patiently = { timeoutMs: 30_000 }
const VALUE = utf8('1')

describe.runIf(requireEtcd())('the format of a store in etcd', () => {
  const cluster = new EtcdCluster({ program: etcdPrograms[0]! })
  beforeAll(() => cluster.start())
  afterAll(() => cluster[Symbol.asyncDispose]())

  const targetOf = (keyPrefix: string) => openEtcdTarget({ endpoints: cluster.endpoints, keyPrefix })

  /** Without a format, the store looks like one of 0.8.0. */
  async function setFormat(keyPrefix: string, format: string | undefined): Promise<void> {
    const rpc = new Rpc(new Connections({ endpoints: cluster.endpoints }, undefined))
    const key = new Keys(keyPrefix).format
    const change =
      format === undefined
        ? ({ kind: 'delete', key } as const)
        : ({ kind: 'put', key, value: utf8(format), lease: 0 } as const)
    const message = encodeTransaction({ compares: [], success: [change], failure: [] })
    await rpc.request(new Call(patiently.timeoutMs), '/etcdserverpb.KV/Txn', message)
    rpc.connections.close()
  }

  test('an older store is refused until its migration has finished, and then works without a restart', async () => {
    const keyPrefix = 'older/'
    await using writer = await openStore(cluster, { keyPrefix })
    await writer.put(utf8('a'), VALUE, patiently)
    await setFormat(keyPrefix, undefined)
    await using store = await openStore(cluster, { keyPrefix })
    const read = () => store.get(utf8('a'), patiently)
    await expect(read()).rejects.toMatchObject({
      code: 'data-directory',
      outcome: 'failed',
      message: expect.stringMatching(
        /has format 8, but this release of Dure uses format \d+: .* run dure migrate/,
      ),
    })
    await using target = targetOf(keyPrefix)
    expect(await target.readFormat(patiently)).toEqual({ format: 8, isMigrating: false })
    const exempt = await target.beginMigration(patiently)
    await exempt.put(utf8('b'), VALUE, patiently)
    await expect(read()).rejects.toThrow('has not finished')
    await target.finishMigration(patiently)
    expect((await read()).exists).toBe(true)
    await expect(exempt.put(utf8('c'), VALUE, patiently)).rejects.toThrow('has finished this migration')
  })

  test('every kind of write of a connected client is refused once a later release begins its migration', async () => {
    const keyPrefix = 'newer/'
    await using store = await openStore(cluster, { keyPrefix })
    const commit = (name: string, compared: number, written: number, idempotencyKey?: string) => {
      const keys = (length: number) =>
        Array.from({ length }, (_, at) => utf8(`${name}/${compared}/${written}/${at}`))
      const comparisons = keys(compared).map((key) => ({ key, version: absent }))
      const operations = keys(written).map((key) => ({ kind: 'put', key, value: VALUE }) as const)
      return store.commit({ comparisons, operations, idempotencyKey }, patiently)
    }
    // The sizes on both sides of each limit at which a transaction has no room for another comparison.
    const sizes = [
      [0, 1],
      [126, 1],
      [127, 1],
      [128, 1],
      [62, 128],
      [63, 128],
      [64, 128],
      [128, 128],
    ] as const
    const writes = (name: string) => [
      ...sizes.map(
        ([compared, written]) =>
          () =>
            commit(name, compared, written),
      ),
      () => commit(name, 1, 1, name),
    ]
    for (const write of writes('before')) expect((await write()).committed).toBe(true)
    await setFormat(keyPrefix, `${STORE_FORMAT + 1} migrating`)
    for (const write of writes('after'))
      await expect(write()).rejects.toMatchObject({
        outcome: 'failed',
        message: expect.stringContaining(`has format ${STORE_FORMAT + 1}, but`),
      })
    expect(await Array.fromAsync(store.range({ from: utf8('after'), to: utf8('b') }, patiently))).toEqual([])
  })

  test('a mistyped prefix is reported, and no store is set up under it', async () => {
    await using target = targetOf('typo/')
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(target.readFormat(patiently)).rejects.toThrow(
        'no store of Dure under the key prefix "typo/"',
      )
  })
})
