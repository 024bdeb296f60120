import { describe, expect, test } from 'vitest'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { IndexKeys } from '../../../src/ports/key-value/change-marks.ts'
import { limits } from '../../../src/ports/key-value/limits.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { EtcdCluster, etcdPrograms, openStore, requireEtcd } from '../../support/servers/etcd-cluster.ts'

const keys = new IndexKeys('people')
const put = (key: Uint8Array) => ({ kind: 'put' as const, key, value: utf8('1') })
const rowKey = (name: string): Uint8Array => utf8(`people\0${name}`)

describe.runIf(requireEtcd())('change marks on etcd', { timeout: 60_000 }, () => {
  test('each foreign put since the definitions is marked once', async () => {
    await using cluster = new EtcdCluster({ program: etcdPrograms[0]! })
    await cluster.start()
    await using store = await openStore(cluster, { keyPrefix: 'app/' })
    const write = (...written: Uint8Array[]) => store.commit({ operations: written.map(put) })
    /** Removes the marks, as a repair does, and returns the names of their rows. */
    async function takeMarks(): Promise<string[]> {
      await store.syncChangeMarks!('people')
      const marks = await Array.fromAsync(store.range(prefixRange(keys.markPrefix)))
      for (const { key } of marks) await store.delete(key)
      return marks.map(({ key }) => text(key.subarray(keys.markPrefix.length)))
    }

    await write(rowKey('before'))
    expect(await takeMarks()).toEqual([])
    await write(keys.definitions)
    for (const name of ['maintained', 'overwritten']) await write(rowKey(name), keys.row(utf8(name)))
    await write(rowKey('overwritten'), rowKey('new'), utf8('people2\0other'))
    // A build rewrites the definitions as it advances.
    await write(keys.definitions)
    expect(await takeMarks()).toEqual(['new', 'overwritten'])
    expect(await takeMarks()).toEqual([])

    const long = 'x'.repeat(limits.keyBytesMax - 10)
    await write(rowKey(`${long}1`), rowKey(`${long}2`))
    expect(await takeMarks()).toEqual([''])

    // More than one page, of which only the last row is foreign.
    for (let first = 0; first < 4_100; first += 50) {
      const names = Array.from({ length: 50 }, (_, i) => `many${first + i}`)
      await write(...names.flatMap((name) => [rowKey(name), keys.row(utf8(name))]))
    }
    await write(rowKey('zz'))
    expect(await takeMarks()).toEqual(['zz'])
  })
})
