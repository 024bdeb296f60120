import { expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ClaimRequest, ClaimResult } from '../../../ports/key-value/claim.ts'
import type { KeyValueStore, RangeOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { testCluster } from '../start-test-cluster.ts'

const request = (limit: number, space = 'jobs'): ClaimRequest => ({
  selections: [
    { sources: [{ prefix: utf8(`${space}\0wait/`), from: utf8(''), into: utf8(`${space}\0run/`) }], limit },
  ],
  label: utf8('w:'),
  skipMarker: utf8('taken'),
})

const valuesOf = (result: ClaimResult): string[] =>
  result.committed ? result.selected.flatMap(({ rows }) => rows.map(({ value }) => text(value))) : ['refused']

async function enqueue(store: KeyValueStore, values: readonly string[], space = 'jobs'): Promise<void> {
  const puts = values.map((value, i) => ({
    kind: 'put' as const,
    key: utf8(`${space}\0wait/${1_000_000 + i}`),
    value: utf8(value),
  }))
  for (let at = 0; at < puts.length; at += 128) await store.commit({ operations: puts.slice(at, at + 128) })
}

async function read(store: KeyValueStore, prefix: string, options?: RangeOptions): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of store.range(prefixRange(utf8(prefix)), options)) values.push(text(value))
  return values
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${1_000 + i}`)

test.for([1, 2])(
  'every row is claimed once, with a known outcome, while leaders die (seed %i)',
  async (seed, { onTestFailed }) => {
    await using cluster = await testCluster({ simulated: true, seed, onTestFailed })
    const stores = [(await cluster.open()).store, (await cluster.open()).store] as const
    await cluster.run(async () => {
      await enqueue(stores[0], numbers(80))
      const claimed: string[] = []
      for (let round = 0; round < 8; round++) {
        const leader = await cluster.leader()
        const calls = stores.map((store) => store.claim!(request(5), { timeoutMs: 30_000 }))
        await cluster.sleep(round)
        await cluster.kill(leader)
        claimed.push(...(await Promise.all(calls)).flatMap(valuesOf))
        await cluster.start(leader)
        await cluster.sleep(2_000)
      }
      expect(claimed.sort()).toEqual(numbers(80))
      expect(await read(stores[1], 'jobs\0run/')).toEqual(numbers(80).map((value) => `w:${value}`))
    })
  },
)

test('a commit and a claim of one tick are consecutive entries, in the order of their calls', async () => {
  await using cluster = await testCluster({ simulated: true, seed: 1 })
  const { store } = await cluster.open()
  await cluster.run(async () => {
    await enqueue(store, ['a', 'b'])
    await store.claim!(request(1))
    const running = utf8('jobs\0run/1000000')
    const [completed, claimed, after] = await Promise.all([
      store.commit({ operations: [{ kind: 'delete', key: running }] }),
      store.claim!({ ...request(1), comparisons: [{ key: running, version: absent }] }),
      store.put(running, utf8('again')),
    ])
    expect(valuesOf(claimed)).toEqual(['b'])
    expect([completed, claimed]).toMatchObject([
      { version: after.version - 2 },
      { version: after.version - 1 },
    ])
  })
})

test('a new cluster claims natively with a member down; a claim is emulated in a split keyspace, and behind many skipped rows', async () => {
  await using cluster = await testCluster({ simulated: true, seed: 1 })
  await cluster.kill(3)
  const dure = await cluster.open()
  const { store } = dure
  await cluster.run(async () => {
    await cluster.leader()
    await enqueue(store, numbers(100), 'early')
    expect(valuesOf(await store.claim!(request(100, 'early')))).toHaveLength(100)
    expect(await read(store, 'early\0run/', { valueBytesMax: 0, limit: 1 })).toEqual([''])
    await cluster.start(3)

    await enqueue(store, [...Array<string>(4_100).fill('taken'), 'free'])
    expect(valuesOf(await store.claim!(request(1)))).toEqual(['free'])

    await dure.createKeyspace('split', { split: 'ring', partitions: 2 })
    await enqueue(store, ['a', 'b'], 'split')
    const { store: unaware } = await cluster.open()
    expect(valuesOf(await unaware.claim!(request(5, 'split')))).toEqual(['a', 'b'])

    await dure.createKeyspace('leaderless', { copies: 3, write: 2, read: 2 })
    await store.put(utf8('leaderless\0wait/1'), utf8('a'))
    await expect(store.claim!(request(5, 'leaderless'))).rejects.toMatchObject({
      code: 'unsupported',
      outcome: 'failed',
    })
  })
})

test('ranges truncate values on request, and those that end at their limit hold no snapshot', async () => {
  await using cluster = await testCluster({ simulated: true, seed: 1 })
  const { store } = await cluster.open()
  await cluster.run(async () => {
    await enqueue(store, ['first', 'second', 'third'])
    expect(await read(store, 'jobs\0', { valueBytesMax: 2, pageSize: 2 })).toEqual(['fi', 'se', 'th'])
    expect(await read(store, 'jobs\0', { valueBytesMax: 0, reverse: true, limit: 2 })).toEqual(['', ''])
    // Check that one-row reads do not keep snapshots open. If they did, these 200 reads would exceed the node's limit
    // of 64 snapshots, and the 250 ms retry delay would exceed their 200 ms timeout.
    const pages = await Promise.all(
      numbers(200).map(() => read(store, 'jobs\0', { limit: 1, timeoutMs: 200 })),
    )
    expect(new Set(pages.flat())).toEqual(new Set(['first']))
  })
})
