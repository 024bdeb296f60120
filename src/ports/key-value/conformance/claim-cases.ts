import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ClaimRequest, ClaimResult, ClaimSource } from '../claim.ts'
import { claimRows } from '../claim-rows.ts'
import type { KeyValueStore } from '../key-value-store.ts'
import { limits } from '../limits.ts'
import { prefixRange } from '../prefix-range.ts'
import { absent, isNewer } from '../version.ts'
import {
  type ConformanceCase,
  type ConformanceContext,
  expectEqual,
  expectError,
  expectTrue,
  fill,
  namesAndValues,
  withStore,
} from './conformance-case.ts'
import { describeChanges, eventually, retryWithLongerTtl, Watcher } from './waiting.ts'

const guarantee = 'claim: moves the first rows atomically, each to one caller'
const label = utf8('me:')
const TTL_MS = 2_000

/** Builds a claim source that moves the test case's rows from `NAME/…` to `run-NAME/…`. */
export const sourceOf = (
  { prefix }: ConformanceContext,
  name: string,
  from = '',
  to?: string,
): ClaimSource => ({
  prefix: utf8(`${prefix}${name}/`),
  from: utf8(from),
  to: to === undefined ? undefined : utf8(to),
  into: utf8(`${prefix}run-${name}/`),
})

/** Builds a request that claims up to `limit` of the test case's rows under `a/`. */
const requestOf = (
  context: ConformanceContext,
  limit: number,
  more?: Partial<ClaimRequest>,
): ClaimRequest => ({
  selections: [{ sources: [sourceOf(context, 'a')], limit }],
  label,
  ...more,
})

async function claimed(
  store: KeyValueStore,
  request: ClaimRequest,
): Promise<ClaimResult & { committed: true }> {
  const result = await claimRows(store, request)
  if (!result.committed) throw new Error(`expected the claim to commit, found the versions ${result.found}`)
  return result
}

/** The names of the moved rows, for each selection. */
const namesOf = (
  { prefix }: ConformanceContext,
  { selected }: ClaimResult & { committed: true },
): string[][] => selected.map(({ rows }) => rows.map(({ key }) => text(key).slice(prefix.length)))

/**
 * Repeats a claim until no rows are left, and returns the names of each claim's rows. A store may move fewer rows than
 * the limit, so most cases can only assert the result of the whole series.
 */
async function drain(
  context: ConformanceContext,
  store: KeyValueStore,
  request: ClaimRequest,
): Promise<string[][][]> {
  const claims: string[][][] = []
  for (;;) {
    const result = await claimed(store, request)
    const names = namesOf(context, result)
    expectEqual(names.length, request.selections.length, 'the number of selections in the result')
    for (const [i, { limit }] of request.selections.entries())
      expectTrue(names[i]!.length <= limit, `${names[i]!.length} rows are within the limit of ${limit}`)
    claims.push(names)
    // Stop when a claim returns no rows, or reports that none are left. `mayHaveMore` alone is not enough, because a
    // store may set it even if no rows are left.
    if (names.flat().length === 0 || result.selected.every(({ mayHaveMore }) => !mayHaveMore)) return claims
    expectTrue(claims.length < 1_000, 'the claims run out of rows')
  }
}

const rowsOf = async (context: ConformanceContext, store: KeyValueStore, name = ''): Promise<string[]> =>
  namesAndValues(context, await Array.fromAsync(store.range(prefixRange(utf8(context.prefix + name)))))

const numbered = (count: number, first = 0): string[] =>
  Array.from({ length: count }, (_, i) => `a/${String(first + i).padStart(3, '0')}`)

/** Conformance cases for `claim`. If a store does not implement `claim`, they test the emulation in `claimRows`. */
export const claimCases: readonly ConformanceCase[] = [
  {
    name: 'a claim returns the first row, and moves it with its label to a new version',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const replaced = await store.put(key('run-a/1'), utf8('old'))
        await fill(store, context, ['a/2', 'a/1'])
        const before = await store.get(key('a/1'))
        const { selected, version } = await claimed(store, requestOf(context, 1))
        const rows = selected[0]!.rows.map((row) => [text(row.key), text(row.value)])
        expectEqual(rows, [[`${context.prefix}a/1`, 'a/1']], 'the returned rows')
        expectEqual(selected[0]!.mayHaveMore, true, 'mayHaveMore')
        expectEqual(await rowsOf(context, store), ['a/2 = a/2', 'run-a/1 = me:a/1'], 'the stored rows')
        expectEqual((await store.get(key('run-a/1'))).version, version, 'the version of the moved row')
        expectTrue(isNewer(version, replaced.version), 'the moved row is newer than the row that it replaced')
        const stale = await store.commit({
          comparisons: [{ key: key('a/1'), version: before.version }],
          operations: [],
        })
        expectEqual(stale, { committed: false, found: [absent] }, 'a comparison of the old key')
      }),
  },
  {
    name: 'a claim takes its sources in order, each in key order and within its bounds',
    guarantee,
    run: (context) =>
      withStore(context, async (store) => {
        await fill(store, context, [
          'a',
          'a/',
          'a/1',
          'a/2',
          'a/3',
          'a/4',
          'a/5',
          'a0',
          'b/2',
          'b/1',
          'c/1',
          'c/2',
        ])
        const sources = [
          sourceOf(context, 'b'),
          sourceOf(context, 'empty'),
          sourceOf(context, 'a', '4'),
          sourceOf(context, 'a', '', '2'),
          sourceOf(context, 'a', '3', '3'),
        ]
        const selections = [
          { sources, limit: 3 },
          { sources: [sourceOf(context, 'c')], limit: 1 },
        ]
        const claims = await drain(context, store, { selections, label })
        expectEqual(
          selections.map((_, i) => claims.flatMap((names) => names[i]!)),
          [
            ['b/1', 'b/2', 'a/4', 'a/5', 'a/', 'a/1'],
            ['c/1', 'c/2'],
          ],
          'the rows of each selection',
        )
        expectEqual(
          await rowsOf(context, store, 'a'),
          ['a = a', 'a/2 = a/2', 'a/3 = a/3', 'a0 = a0'],
          'the rest',
        )
        expectEqual(
          await rowsOf(context, store, 'run-b'),
          ['run-b/1 = me:b/1', 'run-b/2 = me:b/2'],
          'moved rows',
        )
      }),
  },
  {
    name: 'a claim may ask for more rows than a commit can write',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, numbered(100))
        await fill(store, context, numbered(50, 100))
        const comparisons = numbered(limits.claimComparisonsMax).map((name) => ({
          key: key(`no/${name}`),
          version: absent,
        }))
        const claims = await drain(context, store, requestOf(context, limits.claimRowsMax, { comparisons }))
        expectEqual(claims.flat(2), numbered(150), 'the claimed rows')
        expectEqual((await rowsOf(context, store, 'run-a/')).length, 150, 'the number of moved rows')
      }),
  },
  {
    name: 'a claim moves nothing if a comparison fails, and checks comparisons even if there are no rows',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const { version } = await store.put(key('fence'), utf8('1'))
        const expecting = (fence: typeof version): ClaimRequest =>
          requestOf(context, 5, {
            comparisons: [
              { key: key('halt'), version: absent },
              { key: key('fence'), version: fence },
            ],
          })
        const refused = { committed: false, found: [absent, version] }
        expectEqual(await claimRows(store, expecting(absent)), refused, 'the result without rows')
        expectEqual(namesOf(context, await claimed(store, expecting(version))), [[]], 'an empty claim')
        await fill(store, context, ['a/1'])
        expectEqual(await claimRows(store, expecting(absent)), refused, 'the result with a row')
        expectEqual(await rowsOf(context, store), ['a/1 = a/1', 'fence = 1'], 'the stored rows')
        expectEqual(namesOf(context, await claimed(store, expecting(version))), [['a/1']], 'the claimed rows')
      }),
  },
  {
    name: 'a claim skips rows that have the marker in their first line',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(
          store,
          context,
          numbered(40).map((name) => `${name}-by`),
        )
        const values = { v: 'x-by\nrest', w: 'first\n-by', x: '-b\ny', y: '', z: '-by' }
        for (const [name, value] of Object.entries(values)) await store.put(key(`a/${name}`), utf8(value))
        const claims = await drain(context, store, requestOf(context, 2, { skipMarker: utf8('-by') }))
        expectEqual(claims.flat(2), ['a/w', 'a/x', 'a/y'], 'the claimed rows')
        expectEqual((await rowsOf(context, store, 'a/')).length, 42, 'the number of rows left')
      }),
  },
  {
    name: 'a claim stops at its size limit, and still moves a row that is larger than that',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const part = limits.claimBytesMax / 2
        const sizes = [part, part, limits.claimBytesMax - 1, limits.valueBytesMax - label.length, 1]
        const names = numbered(sizes.length)
        for (const [i, name] of names.entries()) await store.put(key(name), new Uint8Array(sizes[i]!))
        const claims = await drain(context, store, requestOf(context, 10))
        expectEqual(claims.flat(2), names, 'the claimed rows')
        for (const [moved] of claims) {
          const sizeBytes = moved!.slice(0, -1).reduce((sum, name) => sum + sizes[names.indexOf(name)]!, 0)
          expectTrue(sizeBytes < limits.claimBytesMax, `the claim of ${moved} stops at the size limit`)
        }
        expectEqual(
          (await store.get(key('run-a/003'))).value?.length,
          limits.valueBytesMax,
          'the largest value',
        )
      }),
  },
  {
    name: 'a claim skips a row whose new key or value would be too large',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const longest = 'a/2'.padEnd(limits.keyBytesMax - key('run-').length, 'x')
        await store.put(key('a/1'), new Uint8Array(limits.valueBytesMax - label.length + 1))
        await fill(store, context, [longest.replace('2', '0x'), longest, 'a/3'])
        const claims = await drain(context, store, requestOf(context, 1))
        expectEqual(claims.flat(2), [longest, 'a/3'], 'the claimed rows')
        expectEqual(
          (await Array.fromAsync(store.range(prefixRange(key('a/'))))).length,
          2,
          'the number of rows left',
        )
      }),
  },
  {
    name: 'a claimed row loses its lease or time to live, and does not inherit that of the row it replaces',
    guarantee,
    needs: ['leases'],
    run: retryWithLongerTtl(TTL_MS, (context, ttlMs) =>
      withStore(context, async (store, key) => {
        const lease = await store.lease({ ttlMs: 60_000 })
        const expiries = [{ lease }, { ttlMs }]
        const operations = expiries.flatMap((expiry, i) => [
          { kind: 'put' as const, key: key(`a/${i}`), value: utf8('new'), ...expiry },
          { kind: 'put' as const, key: key(`a/${i + 2}`), value: utf8('new') },
          { kind: 'put' as const, key: key(`run-a/${i + 2}`), value: utf8('old'), ...expiry },
        ])
        await store.commit({ operations })
        await drain(context, store, requestOf(context, 4))
        await store.put(key('a/0'), utf8('again'))
        await store.put(key('a/1'), utf8('again'))
        await store.put(key('timer'), utf8(''), { ttlMs })
        await lease.release()
        await eventually(
          context,
          'a later value expires',
          async () => !(await store.get(key('timer'))).exists,
        )
        const moved = [0, 1, 2, 3].map((i) => `run-a/${i} = me:new`)
        expectEqual(await rowsOf(context, store), ['a/0 = again', 'a/1 = again', ...moved], 'the stored rows')
      }),
    ),
  },
  {
    name: 'a watch sees a delete and a put for a claimed row, and nothing for an empty claim',
    guarantee,
    needs: ['watch'],
    run: (context) =>
      withStore(context, async (store, key) => {
        await fill(store, context, ['a/1'])
        const watcher = await Watcher.ready(context, store)
        const { version } = await claimed(store, requestOf(context, 5))
        await claimed(store, requestOf(context, 5))
        await store.put(key('z'), utf8('end'))
        const changes = await watcher.take(3)
        const expected = ['delete a/1', 'put run-a/1 = me:a/1', 'put z = end']
        expectEqual(describeChanges(context, changes), expected, 'the changes')
        expectEqual(changes[1]!.version, version, 'the version of the put')
      }),
  },
  {
    name: 'concurrent claims get different rows, in key order, and leave none behind',
    guarantee,
    run: (context) =>
      withStore(context, (one) =>
        withStore(context, async (other) => {
          const names = numbered(96)
          await fill(one, context, names)
          const claimers = Array.from({ length: 12 }, async (_, i) => {
            const request = requestOf(context, 1 + (i % 5), { label: utf8(`${i}:`) })
            const own = (await drain(context, i % 2 === 0 ? one : other, request)).flat(2)
            expectEqual(own, own.toSorted(), `the order of the rows of claimer ${i}`)
            return own.map((name) => `run-${name} = ${i}:${name}`)
          })
          // Every claimer finishes before the stores are closed, even if one of them fails.
          await Promise.allSettled(claimers)
          const returned = (await Promise.all(claimers)).flat().sort()
          expectEqual(returned.length, names.length, 'the number of returned rows')
          expectEqual(await rowsOf(context, one), returned, 'the stored rows')
        }),
      ),
  },
  {
    name: 'an invalid or aborted claim moves nothing',
    guarantee: 'limits are stated and enforced',
    run: (context) =>
      withStore(context, async (store) => {
        await fill(store, context, ['a/1'])
        const overlapping = [sourceOf(context, 'a'), sourceOf(context, 'a', '1')]
        const invalid: readonly [ClaimRequest, string][] = [
          [requestOf(context, limits.claimRowsMax + 1), `${limits.claimRowsMax}`],
          [requestOf(context, 1, { label: new Uint8Array(limits.claimLabelBytesMax + 1) }), 'label'],
          [{ selections: [{ sources: overlapping, limit: 1 }], label }, 'overlap'],
        ]
        for (const [request, says] of invalid)
          await expectError(() => claimRows(store, request), { code: 'invalid', outcome: 'failed', says })
        const aborted = () => claimRows(store, requestOf(context, 1), { signal: AbortSignal.abort() })
        await expectError(aborted, { code: 'aborted', outcome: 'failed' })
        expectEqual(await rowsOf(context, store), ['a/1 = a/1'], 'the stored rows')
      }),
  },
]
