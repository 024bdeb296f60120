import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CountedRange, RowFilter } from '../count.ts'
import { countRange, countRows } from '../count-rows.ts'
import type { KeyValueStore } from '../key-value-store.ts'
import { prefixRange } from '../prefix-range.ts'
import { type ConformanceCase, expectEqual, expectError, fill, withStore } from './conformance-case.ts'

const guarantee = 'count: the rows of a range scan, each for the first filter that it matches'

type Key = (name: string) => Uint8Array

const within = (key: Key, from: string, to: string, ...filters: RowFilter[]): CountedRange => ({
  from: key(from),
  to: key(to),
  filters,
})

const countsOf = async (store: KeyValueStore, ranges: readonly CountedRange[]): Promise<number[][]> =>
  (await countRows(store, ranges)).map((counts) => counts.map(({ count }) => count))

export const countCases: readonly ConformanceCase[] = [
  {
    name: 'a count includes the lower bound of each range, but not its upper bound or the rows between ranges',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, ['a', 'b', 'b1', 'c', 'd', 'e'])
        const ranges = [within(key, 'b', 'c', {}), within(key, 'd', 'd', {}), within(key, 'd', 'z', {})]
        expectEqual(await countsOf(store, ranges), [[2], [0], [2]], 'the counts')
        await store.delete(key('b'))
        expectEqual(await countRange(store, prefixRange(key(''))), 5, 'the count after a delete')
      }),
  },
  {
    name: 'key conditions and minimums apply to a slice of the key, which may be short',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, ['a', 'a30x', 'b10x', 'b2', 'c20x', 'c40x', 'cé'])
        const slice = { at: key('a').length, length: 2 }
        const filters: RowFilter[] = [
          { key: [{ ...slice, from: '10', to: '30' }], minimumOf: slice },
          { key: [{ ...slice, from: '20' }], minimumOf: slice },
          { key: [{ ...slice, from: '9', to: 'a' }], minimumOf: slice },
          { minimumOf: slice },
        ]
        const [counts] = await countRows(store, [within(key, 'a', 'z', ...filters)])
        expectEqual(
          counts!.map(({ count, minimum }) => `${count} ${minimum && text(minimum)}`),
          ['3 10', '3 30', '0 undefined', '1 '],
          'the counts and minimums',
        )
      }),
  },
  {
    name: 'header conditions read a number in the first line of a value, and listed rows are truncated',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const values = {
          low: 'n=9,n=50\n',
          middle: 'é\\\0 n=10.5\ndata',
          middle2: `n=99\n${'x'.repeat(5_000)}`,
          high: 'n=1700000000000\n',
          noDigits: 'n=x\n',
          secondLine: 'm=1\nn=50\n',
          noLine: 'n=50',
          longLine: `n=50${' '.repeat(2_044)}\n`,
        }
        for (const [name, value] of Object.entries(values)) await store.put(key(name), utf8(value))
        const filters: RowFilter[] = [
          { header: [{ after: 'n=', from: 10, to: 100 }], listedBytes: 2 },
          { header: [{ after: 'n=', from: 1_700_000_000_000 }] },
          { header: [{ after: 'n=' }] },
          {},
        ]
        const [counts] = await countRows(store, [within(key, 'a', 'z', ...filters)])
        expectEqual(
          counts!.map(({ count }) => count),
          [2, 1, 2, 3],
          'the counts',
        )
        const row = async (name: string, head: string) => ({
          key: key(name),
          value: utf8(head),
          version: (await store.get(key(name))).version,
        })
        expectEqual(
          counts!.map(({ rows }) => rows),
          [[await row('middle', 'é'), await row('middle2', 'n=')], [], [], []],
          'the listed rows',
        )
      }),
  },
  {
    name: 'a row that moves between the ranges during a count is counted once',
    guarantee,
    needs: ['severalKeys', 'strongReads'],
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, ['a'])
        for (let round = 0; round < 10; round++) {
          const [from, to] = round % 2 === 0 ? ['a', 'c'] : ['c', 'a']
          const moving = store.commit({
            operations: [
              { kind: 'delete', key: key(from) },
              { kind: 'put', key: key(to), value: utf8('') },
            ],
          })
          const counting = countsOf(store, [within(key, 'a', 'b', {}), within(key, 'c', 'd', {})])
          const [counts] = await Promise.all([counting, moving])
          expectEqual(counts[0]![0]! + counts[1]![0]!, 1, 'the total')
        }
      }),
  },
  {
    name: 'a count refuses overlapping ranges, a malformed filter and an aborted signal',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const invalid = { code: 'invalid', outcome: 'failed' } as const
        await expectError(
          () => countRows(store, [within(key, 'a', 'c', {}), within(key, 'b', 'd', {})]),
          invalid,
        )
        await expectError(
          () => countRows(store, [within(key, 'a', 'c', { minimumOf: { at: -1, length: 1 } })]),
          invalid,
        )
        await expectError(
          () => countRows(store, [within(key, 'a', 'c', {})], { signal: AbortSignal.abort() }),
          {
            code: 'aborted',
            outcome: 'failed',
          },
        )
      }),
  },
]
