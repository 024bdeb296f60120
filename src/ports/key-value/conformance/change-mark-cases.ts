import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { IndexKeys } from '../change-marks.ts'
import { claimRows } from '../claim-rows.ts'
import type { KeyValueStore, Operation } from '../key-value-store.ts'
import { limits } from '../limits.ts'
import { numberedKey } from '../numbered-key.ts'
import { prefixRange } from '../prefix-range.ts'
import { absent } from '../version.ts'
import { type ConformanceCase, type ConformanceContext, expectEqual, withStore } from './conformance-case.ts'
import { eventually, within } from './waiting.ts'

const one = utf8('1')
const put = (key: Uint8Array): Operation => ({ kind: 'put', key, value: one })
const remove = (key: Uint8Array): Operation => ({ kind: 'delete', key })

interface Tracked {
  readonly context: ConformanceContext
  readonly store: KeyValueStore
  readonly keys: IndexKeys
  /** Returns the full store key of the row `name` in the test's indexed keyspace. */
  key(name: string): Uint8Array
  /** Returns the names of the rows that have a change mark, which means that they must be reindexed. */
  marked(): Promise<string[]>
}

/**
 * Builds a test case that runs on an indexed keyspace, where the engine must mark written rows for reindexing. The
 * index rows lie outside the case's key prefix, so this wrapper removes them afterwards.
 */
const tracked = (name: string, run: (tracked: Tracked) => Promise<void>): ConformanceCase => ({
  name,
  guarantee: 'change tracking: a commit marks the rows that it writes without maintaining their indexes',
  needs: ['changeTracking'],
  run: (context) =>
    withStore(context, async (store) => {
      const keys = new IndexKeys(`${context.prefix.replaceAll('\0', '/').replace(/^\+/, '')}tracked`)
      const rowsUnder = (prefix: Uint8Array) => Array.fromAsync(store.range(prefixRange(prefix)))
      await store.put(keys.definitions, utf8('{}'))
      await run({
        context,
        store,
        keys,
        key: (row) => concatBytes([keys.keyspacePrefix, utf8(row)]),
        marked: async () =>
          (await rowsUnder(keys.markPrefix)).map(({ key }) => text(key.subarray(keys.markPrefix.length))),
      })
      await store.delete(keys.definitions)
      const rows = [...(await rowsUnder(keys.prefix)), ...(await rowsUnder(keys.keyspacePrefix))]
      if (rows.length > 0) await store.commit({ operations: rows.map(({ key }) => remove(key)) })
    }),
})

export const changeMarkCases: readonly ConformanceCase[] = [
  tracked('a foreign put or delete writes a mark with its version', async ({ store, keys, key, marked }) => {
    const mark = keys.mark(utf8('a'))
    for (let i = 0; i < 2; i++) {
      const { version } = await store.put(key('a'), one)
      const found = await store.get(mark)
      expectEqual([found.version, found.value?.length], [version, 0], 'the version and size of the mark')
    }
    await store.delete(mark)
    await store.delete(key('a'))
    await store.delete(key('never written'))
    await store.commit({ comparisons: [{ key: mark, version: absent }], operations: [put(key('refused'))] })
    expectEqual(await marked(), ['a'], 'the marked rows')
  }),
  tracked('a commit that maintains a row does not mark it', async ({ store, keys, key, marked }) => {
    const rowOf = (name: string): Uint8Array => keys.row(utf8(name))
    const operations = [put(key('a')), put(rowOf('a')), put(key('b')), remove(rowOf('c')), put(key('c'))]
    const result = await store.commit({ operations })
    expectEqual(result.committed && result.existed.length, 5, 'the number of results')
    expectEqual(await marked(), ['b'], 'the marked rows')
    await store.commit({ operations: [put(key('b')), remove(keys.mark(utf8('b')))] })
    await store.commit({ operations: [put(keys.mark(utf8('d'))), put(key('d'))] })
    expectEqual(await marked(), ['d'], 'the marked rows after commits that wrote marks themselves')
  }),
  tracked('a large commit marks only its foreign writes', async ({ store, keys, key, marked }) => {
    await store.commit({ operations: [put(key('old')), put(keys.row(utf8('old')))] })
    const maintained = ['a', 'b'].flatMap((name) => [put(key(name)), put(keys.row(utf8(name)))])
    const foreign = [remove(key('absent')), remove(key('old')), put(key('new'))]
    await store.commit({ operations: [...maintained, ...foreign] })
    expectEqual(await marked(), ['new', 'old'], 'the marked rows')
  }),
  tracked('only a keyspace with definitions is tracked', async ({ store, keys, key, marked }) => {
    const neighbour = new IndexKeys(concatBytes([keys.keyspacePrefix.subarray(0, -1), one]))
    const other = concatBytes([neighbour.keyspacePrefix, one])
    await store.put(other, one)
    await store.delete(other)
    expectEqual((await store.get(neighbour.mark(one))).exists, false, 'whether another keyspace has a mark')
    await store.delete(keys.definitions)
    // Send the row puts concurrently with the put of the index definitions, so that an engine can apply them all in one
    // batch. Even within a batch, a row must be marked for reindexing only if it was written after the definitions.
    const [, before, defined, after] = await Promise.all(
      [other, key('a'), keys.definitions, key('b')].map((each) => store.put(each, one)),
    )
    await store.delete(other)
    const expected = [before!.version > defined!.version && 'a', after!.version > defined!.version && 'b']
    expectEqual(await marked(), expected.filter(Boolean), 'the marked rows')
  }),
  tracked('a key too long for its mark marks every row', async ({ store, keys, key, marked }) => {
    const longest = 'x'.repeat(limits.keyBytesMax - keys.markPrefix.length)
    await store.commit({ operations: [longest, `${longest}1`, `${longest}2`].map((name) => put(key(name))) })
    expectEqual(await marked(), ['', longest], 'the marked rows')
  }),
  tracked('appends, claims and concurrent writes are marked', async ({ store, key, keys, marked }) => {
    await store.commit({ operations: [{ kind: 'append', key: key('log/'), value: one }] })
    await store.commit({ operations: [put(key('from/a')), put(keys.row(utf8('from/a')))] })
    const sources = [{ prefix: key('from/'), from: utf8(''), into: key('into/') }]
    const result = await claimRows(store, { selections: [{ sources, limit: 1 }], label: one })
    const claimed = result.committed && result.selected[0]!.rows
    expectEqual(claimed, [{ key: key('from/a'), value: one }], 'the claimed rows')
    const names = Array.from({ length: 20 }, (_, i) => `many/${10 + i}`)
    await Promise.all(names.map((name) => store.put(key(name), one)))
    const appended = text(numberedKey(utf8('log/'), 1))
    expectEqual(await marked(), ['from/a', 'into/a', appended, ...names], 'the marked rows')
  }),
  tracked(
    'expiry marks nothing, and a mark does not expire',
    async ({ context, store, keys, key, marked }) => {
      const ttlMs = limits.ttlMsMin
      const lease = await store.lease({ ttlMs: 60_000 })
      await store.commit({
        operations: [
          { kind: 'put', key: key('timed'), value: one, ttlMs },
          { kind: 'put', key: key('leased'), value: one, lease },
          { kind: 'put', key: key('foreign'), value: one, ttlMs },
          put(keys.row(utf8('timed'))),
          put(keys.row(utf8('leased'))),
        ],
      })
      await lease.release()
      const isEmpty = async () =>
        (await Array.fromAsync(store.range(prefixRange(keys.keyspacePrefix)))).length === 0
      await eventually(context, 'the rows expire', isEmpty)
      expectEqual(await marked(), ['foreign'], 'the marked rows')
    },
  ),
  tracked('a watch reports a mark', async ({ context, store, keys, key }) => {
    const from = await store.cursor()
    const { version } = await store.put(key('a'), one)
    const changes = store.watch(prefixRange(keys.markPrefix), { from })[Symbol.asyncIterator]()
    const { value } = await within(context, 'the watch reports the mark', changes.next())
    expectEqual(
      [value?.kind, value?.key, value?.version],
      ['put', keys.mark(utf8('a')), version],
      'the change',
    )
    await changes.return?.()
  }),
]
