import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyRange, RangeOptions } from '../key-value-store.ts'
import { prefixRange } from '../prefix-range.ts'
import { type ConformanceCase, expectEqual, expectError, fill, withStore } from './conformance-case.ts'

const guarantee = 'range: backwards, the same rows from the last to the first'

export const reverseRangeCases: readonly ConformanceCase[] = [
  {
    name: 'a reverse range respects its bounds and its limit',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, ['a', 'b', 'c', 'd', 'e'])
        const read = async (range: KeyRange, options: RangeOptions = {}) => {
          const rows = await Array.fromAsync(store.range(range, { ...options, reverse: true }))
          return rows.map(({ value }) => text(value)).join('')
        }
        const all = prefixRange(key(''))
        expectEqual(await read(all), 'edcba', 'all')
        expectEqual(await read(all, { limit: 2 }), 'ed', 'the last two')
        expectEqual(await read({ from: key('b'), to: key('d') }), 'cb', 'from b to d')
        expectEqual(
          await read({ from: key('aa'), to: key('dd') }),
          'dcb',
          'bounds that are not existing keys',
        )
        expectEqual(await read({ from: key('d'), to: key('b') }), '', 'a range that ends before it begins')
        for (const pageSize of [1, 2, 3]) {
          expectEqual(await read(all, { pageSize }), 'edcba', `in pages of ${pageSize}`)
          expectEqual(await read(all, { pageSize, limit: 4 }), 'edcb', `four in pages of ${pageSize}`)
        }
        const asText = { reverse: 'yes' as unknown as boolean }
        const refused = { code: 'invalid', outcome: 'failed', says: 'reverse is "yes"' } as const
        await expectError(() => Array.fromAsync(store.range(all, asText)), refused)
      }),
  },
  {
    name: 'the pages of a reverse range come from one snapshot during concurrent writes',
    guarantee: 'range: all pages come from one snapshot',
    needs: ['severalKeys'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const names = Array.from({ length: 20 }, (_, i) => `row ${String(i).padStart(2, '0')}`)
        await store.commit({
          operations: names.map((name) => ({ kind: 'put', key: key(name), value: utf8('before') })),
        })
        const found: string[] = []
        for await (const row of store.range(prefixRange(key('row ')), { reverse: true, pageSize: 3 })) {
          if (found.length === 1) {
            await store.commit({
              operations: [
                { kind: 'delete', key: key('row 03') },
                { kind: 'put', key: key('row 05'), value: utf8('after') },
                { kind: 'put', key: key('row 055'), value: utf8('after') },
              ],
            })
          }
          found.push(`${text(row.key).slice(context.prefix.length)} ${text(row.value)}`)
        }
        expectEqual(
          found,
          names.toReversed().map((name) => `${name} before`),
          'the rows',
        )
      }),
  },
]
