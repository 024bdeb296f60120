import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import type { Change, Watch } from '../../../src/ports/key-value/watch.ts'
import { EtcdAdmin } from '../../support/servers/etcd-admin.ts'
import { EtcdCluster, etcdPrograms, openStore, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { until } from '../../support/waiting.ts'

const one = utf8('1')
const everything = { from: new Uint8Array(0) }

describe.runIf(requireEtcd())('watches on etcd', { timeout: 60_000 }, () => {
  const cluster = new EtcdCluster({ program: etcdPrograms[0]! })
  let store: KeyValueStore
  let door: TcpDoor
  let behindDoor: KeyValueStore
  beforeAll(async () => {
    await cluster.start()
    store = await openStore(cluster)
    door = await TcpDoor.before(cluster.endpoints[0]!)
    behindDoor = await openStore(cluster, { endpoints: [door.endpoint] })
  }, 60_000)
  afterAll(async () => {
    await store.close()
    await behindDoor.close()
    await door[Symbol.asyncDispose]()
    await cluster[Symbol.asyncDispose]()
  })

  test("the engine's internal keys appear in no watch or range", async () => {
    await using watch = store.watch(everything)
    await watch.ready
    const lease = await store.lease({ ttlMs: 5_000 })
    await store.put(utf8('\0before'), one, { idempotencyKey: 'shown nowhere' })
    await store.put(utf8('held'), one, { lease })
    await lease.release()
    await store.put(utf8('\0z'), one)
    const seen = await take(watch, 4)
    expect(seen.map(({ kind, key }) => `${kind} ${text(key)}`)).toEqual([
      'put \0before',
      'put held',
      'delete held',
      'put \0z',
    ])
    const rows: string[] = []
    for await (const { key } of store.range(everything, { pageSize: 1 })) rows.push(text(key))
    expect(rows).toEqual(['\0before', '\0z'])
  })

  test('a cursor from the middle of a commit resumes only in ranges that contain its change', async () => {
    await using watch = store.watch(prefixRange(utf8('mid/')))
    await watch.ready
    const puts = ['mid/a1', 'mid/b1', 'mid/a2', 'mid/b2'].map((key) => ({
      kind: 'put' as const,
      key: utf8(key),
      value: one,
    }))
    await store.commit({ operations: puts })
    await store.put(utf8('mid/a3'), one)
    const [first, second] = await take(watch, 2)
    const after = async (from: Change, prefix: string, count: number) => {
      const changes = await take(store.watch(prefixRange(utf8(prefix)), { from: from.cursor }), count)
      return changes.map(({ key }) => text(key))
    }
    expect(await after(first!, 'mid/a', 2)).toEqual(['mid/a2', 'mid/a3'])
    expect(await after(second!, 'm', 3)).toEqual(['mid/a2', 'mid/b2', 'mid/a3'])
    await expect(after(second!, 'mid/a', 1)).rejects.toMatchObject({ code: 'unsupported' })
  })

  test('a watch resumes without gaps or duplicates when its connection breaks repeatedly', async () => {
    await using watch = behindDoor.watch(prefixRange(utf8('cut/')))
    await watch.ready
    const count = 300
    const writing = (async () => {
      for (let i = 0; i < count; i++) {
        // Each transaction has two changes, so that a disconnection can occur between them.
        const puts = ['a', 'b'].map((name) => ({
          kind: 'put' as const,
          key: utf8(`cut/${name}`),
          value: utf8(`${i}`),
        }))
        await store.commit({ operations: puts })
        if (i % 50 === 25) door.cut()
      }
    })()
    const seen = await take(watch, count * 2)
    await writing
    expect(door.connections).toBeGreaterThan(3)
    expect(seen.map((change) => change.kind === 'put' && text(change.value))).toEqual(
      Array.from({ length: count * 2 }, (_, i) => `${Math.floor(i / 2)}`),
    )
  })

  test('an unread watch applies backpressure to etcd without blocking other watches on its connection', async () => {
    await using slow = store.watch(prefixRange(utf8('heavy/')))
    await slow.ready
    await using quick = store.watch(prefixRange(utf8('heavy/')))
    await quick.ready
    const value = new Uint8Array(200_000).fill(1)
    const count = 200
    const reading = take(quick, count)
    for (let i = 0; i < count; i++) await store.put(utf8(`heavy/${i % 5}`), value)
    expect((await reading).length).toBe(count)
    const versions = (await take(slow, count)).map(({ version }) => version as number)
    expect(versions).toEqual(versions.toSorted((left, right) => left - right))
    expect(new Set(versions).size).toBe(count)
  })

  test('large changes that arrive in fragments are reassembled', async () => {
    const from = await store.cursor()
    const value = new Uint8Array(1_000_000)
    for (let i = 0; i < 8; i++) await store.put(utf8(`fragments/${i}`), value)
    const seen = await take(store.watch(prefixRange(utf8('fragments/')), { from }), 8)
    expect(seen.map((change) => change.kind === 'put' && change.value.length)).toEqual(
      seen.map(() => 1_000_000),
    )
  })

  test('a deletion that was compacted away ends a watch as compacted, also in the middle of a commit', async () => {
    const range = prefixRange(utf8('gone/'))
    await store.put(utf8('gone/b'), one)
    const before = await store.cursor()
    await store.commit({
      operations: [
        { kind: 'put', key: utf8('gone/a'), value: one },
        { kind: 'delete', key: utf8('gone/b') },
      ],
    })
    const [put] = await take(store.watch(range, { from: before }), 1)
    await new EtcdAdmin(cluster.endpoints[0]!).compact(put!.version)
    await store.put(utf8('gone/c'), one)
    for (const from of [before, put!.cursor]) {
      await expect(take(store.watch(range, { from }), 2)).rejects.toMatchObject({ code: 'compacted' })
    }
  })

  test('the cursor of an idle watch advances with the cluster, so that compaction does not end the watch', async ({
    skip,
  }) => {
    skip(!cluster.tellsExactProgress, `${cluster.version} may tell of progress too early`)
    await using watch = behindDoor.watch(prefixRange(utf8('quiet/')))
    const began = await watch.ready
    const { version: revision } = await store.put(utf8('other'), one)
    await until(() => watch.cursor !== began, 'the cursor moves')
    const moved = watch.cursor
    await store.put(utf8('other'), one)
    await until(() => watch.cursor !== moved, 'the cursor moves again')
    await new EtcdAdmin(cluster.endpoints[0]!).compact(revision + 1)
    door.cut()
    await store.put(utf8('quiet/a'), one)
    expect((await take(watch, 1)).map(({ key }) => text(key))).toEqual(['quiet/a'])
  })

  test('a thousand watches see changes and leave room for calls, when etcd allows 50 streams per connection', async () => {
    const args = ['--max-concurrent-streams', '50']
    await using cluster = new EtcdCluster({ program: etcdPrograms[0]!, args })
    await cluster.start()
    await using store = await openStore(cluster)
    const watches: Watch[] = []
    // Each burst exceeds etcd's limit, and still starts within the default timeout on a busy machine.
    while (watches.length < 1_000) {
      watches.push(...Array.from({ length: 125 }, () => store.watch(everything)))
      await Promise.all(watches.map(({ ready }) => ready))
    }
    const { version } = await store.put(utf8('a'), one)
    for (const [change] of await Promise.all(watches.map((watch) => take(watch, 1)))) {
      expect(change).toMatchObject({ kind: 'put', version })
    }
    expect(await store.get(utf8('a'))).toMatchObject({ exists: true, version })
  })
})

async function take(watch: Watch, count: number): Promise<Change[]> {
  const changes = watch[Symbol.asyncIterator]()
  const taken: Change[] = []
  while (taken.length < count) {
    const { value, done } = await changes.next()
    if (done === true) throw new Error(`the watch ended after ${taken.length} of ${count} changes`)
    taken.push(value)
  }
  return taken
}
