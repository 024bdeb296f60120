import { utf8 } from '../../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore } from '../key-value-store.ts'
import { limits } from '../limits.ts'
import { prefixRange } from '../prefix-range.ts'
import {
  type ConformanceCase,
  type ConformanceContext,
  expectEqual,
  expectError,
  withStore,
} from './conformance-case.ts'

const one = utf8('1')
const guarantee = 'commit: a compared range contains exactly the rows that were read'

type Key = (name: string) => Uint8Array

/**
 * Reads a range with the rows a, b and c, and calls `happens` to simulate a concurrent writer. Then commits a write on
 * condition that the range is unchanged, and returns whether the commit succeeded.
 */
async function commitAfter(
  context: ConformanceContext,
  happens: (store: KeyValueStore, key: Key) => Promise<unknown>,
  rangeOf = (key: Key): KeyRange => prefixRange(key('in/')),
): Promise<boolean> {
  let committed = false
  await withStore(context, async (store, key) => {
    for (const name of ['in/a', 'in/b', 'in/c']) await store.put(key(name), one)
    await store.delete(key('guarded'))
    const range = rangeOf(key)
    const rows = await Array.fromAsync(store.range(range))
    await happens(store, key)
    const result = await store.commit({
      ranges: [{ ...range, rows }],
      operations: [{ kind: 'put', key: key('guarded'), value: one }],
    })
    committed = result.committed
    expectEqual((await store.get(key('guarded'))).exists, committed, 'whether the guarded write was applied')
  })
  return committed
}

const breaks = (what: string, happens: (store: KeyValueStore, key: Key) => Promise<unknown>) => ({
  name: `a commit on a range in which ${what} changes nothing`,
  guarantee,
  run: async (context: ConformanceContext) =>
    expectEqual(await commitAfter(context, happens), false, 'committed'),
})

export const comparedRangeCases: readonly ConformanceCase[] = [
  {
    name: 'a commit on an unchanged range applies, despite changes outside the range',
    guarantee,
    run: async (context) => {
      const beside = async (store: KeyValueStore, key: Key) => {
        await store.put(key('in'), one)
        await store.put(key('in0'), one)
      }
      expectEqual(await commitAfter(context, beside), true, 'committed')
    },
  },
  breaks('a row was inserted', (store, key) => store.put(key('in/d'), one)),
  breaks('a row was rewritten with the same value', (store, key) => store.put(key('in/b'), one)),
  breaks('the newest row was deleted', (store, key) => store.delete(key('in/c'))),
  breaks('an old row was deleted', (store, key) => store.delete(key('in/a'))),
  breaks('one row was deleted and another inserted', async (store, key) => {
    await store.delete(key('in/a'))
    await store.put(key('in/d'), one)
  }),
  {
    name: 'a commit on an empty range applies only while it is empty',
    guarantee,
    run: async (context) => {
      const nothing = (key: Key) => prefixRange(key('none/'))
      expectEqual(await commitAfter(context, async () => {}, nothing), true, 'committed while it is empty')
      const comes = (store: KeyValueStore, key: Key) => store.put(key('none/a'), one)
      expectEqual(await commitAfter(context, comes, nothing), false, 'committed after a row was inserted')
    },
  },
  {
    name: 'a commit on ranges of too many rows is refused, stating the limit',
    guarantee: 'limits',
    run: (context) =>
      withStore(context, async (store, key) => {
        const { version } = await store.put(key('a'), one)
        const rows = Array.from({ length: limits.comparedRowsMax + 1 }, () => ({ key: key('a'), version }))
        await expectError(
          () => store.commit({ ranges: [{ ...prefixRange(key('')), rows }], operations: [] }),
          {
            code: 'invalid',
            outcome: 'failed',
            says: `${limits.comparedRowsMax}`,
          },
        )
      }),
  },
]
