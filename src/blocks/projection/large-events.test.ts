import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { RedoLog } from './redo-log.ts'

type Change = { readonly add: number; readonly padding?: number } | { readonly clear: true }

const changes = (dure: Dure) => dure.topic<Change>('changes')

/** `add` increments that many rows, and `clear` deletes them. The row `listed` has the size of the last list. */
const counters = (dure: Dure) =>
  dure.projection<Change, readonly [count: number, padding?: string]>('counters', {
    from: changes(dure),
    version: 1,
    async handle({ data }, view) {
      if ('clear' in data) for (const { key } of await view.list({ prefix: 'row/' })) view.delete(key)
      else
        for (let i = 0; i < data.add; i++) {
          const { value: [count] = [0] } = await view.get(`row/${i}`)
          view.put(`row/${i}`, [count + 1, 'é'.repeat(data.padding ?? 0)])
        }
      view.put('listed', [(await view.list({ prefix: 'row/' })).length])
    },
  })

async function countsAfter(dure: Dure, change: Change): Promise<readonly number[]> {
  const projection = counters(dure)
  await projection.upTo((await changes(dure).publish(change)).cursor, { waitMs: 120_000 })
  const counts = (await Array.fromAsync(projection.list({ prefix: 'row/' }))).map(({ value }) => value[0])
  expect((await projection.get('listed')).value).toEqual([counts.length])
  return counts
}

test('one event reads, writes and deletes more than a thousand rows', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await counters(dure).run()
    expect(await countsAfter(dure, { add: 1_100 })).toEqual(Array(1_100).fill(1))
    expect(await countsAfter(dure, { clear: true })).toEqual([])
    expect(await countsAfter(dure, { add: 5, padding: 300_000 })).toEqual(Array(5).fill(1))
    expect(await Array.fromAsync(dure.store.range(new RedoLog(dure.store, 'counters', 1).range))).toEqual([])
  }))

// The event takes two commits for its redo log, three for its rows, and one for the checkpoint.
const faults = [1, 2, 3, 4, 5, 6].flatMap((at) =>
  ['a crash', 'a late commit'].map((fault) => ({ at, fault })),
)

test.for(faults)('a large event is applied once after $fault at its commit $at', ({ at, fault }) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store, kill } = start()
    await counters(dure).run()
    await sleep(1_000)
    const other = start().dure
    await counters(other).run()
    const commit = store.commit.bind(store)
    let count = 0
    vi.spyOn(store, 'commit').mockImplementation(async (request, options) => {
      const isStep = text(request.comparisons?.[0]?.key ?? new Uint8Array()).includes('checkpoint')
      if (!isStep || ++count !== at) return commit(request, options)
      if (fault === 'a crash') {
        await commit(request, options)
        kill()
      } else void sleep(5_000).then(() => commit(request))
      throw new DureError('timeout', 'no response', { outcome: 'unknown', retryable: true })
    })
    expect(await countsAfter(other, { add: 300, padding: 1_000 })).toEqual(Array(300).fill(1))
    expect(count).toBeGreaterThanOrEqual(at)
    await countsAfter(other, { add: 300 })
    await sleep(10_000)
    expect(await countsAfter(other, { add: 0 })).toEqual(Array(300).fill(2))
  }),
)
