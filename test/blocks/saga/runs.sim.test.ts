import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'
import {
  documentPipeline,
  idsOf,
  rowsWith,
  sagaRunsSuite,
} from '../../support/block-suites/saga-runs-suite.ts'

const DAY = 86_400_000
const open = (): Promise<TestDure> => testDure({ logger: recordingLogger() })

describe('on testDure', () => {
  let dure: TestDure
  beforeAll(async () => {
    dure = await open()
  })
  afterAll(() => dure.close())
  sagaRunsSuite(() => [dure, dure])
})

async function countRowsRead({ store }: Dure, read: () => Promise<unknown>): Promise<number> {
  let rows = 0
  const range = store.range.bind(store)
  using _range = vi.spyOn(store, 'range').mockImplementation(async function* (...call) {
    for await (const row of range(...call)) {
      rows++
      yield row
    }
  })
  using getMany = vi.spyOn(store, 'getMany')
  await read()
  return rows + getMany.mock.calls.flatMap(([keys]) => keys).length
}

test('a page reads as many rows from 600 runs as from 120, once a worker has unpacked their entries', async () => {
  await using dure = await open()
  const saga = dure.saga('many', () => {})
  await using _worker = await saga.work()
  const costs: number[] = []
  let count = 0
  for (const size of [120, 600]) {
    // These transactions have no room for index entries.
    for (; count < size; count += 40)
      await dure.transact((tx) => {
        for (let n = count; n < count + 40; n++)
          tx.start(saga, null, { id: `${1000 + n}`, key: n < 3 ? 'rare' : 'common' })
      })
    expect(await idsOf(saga, { newestFirst: true })).toHaveLength(size)
    await dure.advance(30_000)
    expect(await idsOf(saga, { newestFirst: true })).toHaveLength(size)
    const cost = await countRowsRead(dure, async () => {
      expect(await idsOf(saga, { newestFirst: true, limit: 1 })).toEqual([`${999 + size}`])
      expect(await idsOf(saga, { newestFirst: true, key: 'common', state: 'done', limit: 10 })).toHaveLength(
        10,
      )
      expect(await idsOf(saga, { key: 'rare' })).toEqual(['1000', '1001', '1002'])
      expect(await idsOf(saga, { state: 'stuck' })).toEqual([])
    })
    costs.push(cost)
  }
  expect(costs[0]).toBeGreaterThan(14)
  expect(costs[0]).toBeLessThan(50)
  expect(costs[1]).toBe(costs[0])
})

test('running and undoing runs are listed without reading the suspended ones, and the reverse', async () => {
  await using dure = await open()
  const saga = dure.saga('open', (steps, durationMs: number) => steps.sleep('pause', durationMs))
  const worker = await saga.work()
  for (const id of ['a', 'b']) await saga.start(5_000, { id, key: id })
  await (await saga.start(0, { id: 'c' })).result()
  for (let n = 100; n < 250; n++) await saga.start(DAY, { id: `w${n}`, key: 'a' })
  await dure.advance(1_000)
  await worker.close()
  await dure.advance(5_000)
  await saga.get('c').cancel()
  await saga.get('w100').send('wake')
  const expectPage = async (options: Parameters<typeof idsOf>[1], ids: string[]) =>
    expect(
      await countRowsRead(dure, async () => expect(await idsOf(saga, options)).toEqual(ids)),
    ).toBeLessThan(20)
  await expectPage({ state: 'running' }, ['a', 'b', 'w100'])
  await expectPage({ state: 'running', key: 'a', newestFirst: true }, ['w100', 'a'])
  await expectPage({ state: 'undoing', newestFirst: true }, ['c'])
  let after: string | undefined
  for await (const run of saga.list({ state: 'running', newestFirst: true, limit: 2 })) after = run.cursor
  await expectPage({ state: 'running', newestFirst: true, after }, ['a'])
  for (let n = 0; n < 50; n++) await saga.start(0, { id: `x${n}` })
  await expectPage({ state: 'waiting', newestFirst: true, limit: 2 }, ['w249', 'w248'])
})

test('a purge that is interrupted at any commit can be repeated', async () => {
  await using dure = await open()
  await using app = await documentPipeline(dure)
  const key = 'SECRET'
  const commit = dure.store.commit.bind(dure.store)
  for (let allowed = 0; ; allowed++) {
    await (await app.parent.start({ text: key, end: 'again' }, { id: key, key })).result()
    await dure.advance(1)
    let left = allowed
    const spy = vi
      .spyOn(dure.store, 'commit')
      .mockImplementation((...call) => (left-- > 0 ? commit(...call) : Promise.reject(new Error('crashed'))))
    const [first] = await Promise.allSettled([app.parent.purge({ key })])
    spy.mockRestore()
    expect((await app.parent.purge({ key })).kept).toEqual([])
    expect(await rowsWith(dure, key)).toEqual([])
    if (first.status === 'fulfilled') return expect(allowed).toBeGreaterThan(10)
  }
})

test('runs are listed and purged if their transaction has no room for their index entries', async () => {
  await using dure = await open()
  const [saga, other] = [dure.saga('full', () => {}), dure.saga('other', () => {})]
  const ids = Array.from({ length: 160 }, (_, n) => `SECRET ${100 + n}`)
  for (const [at, batch] of [0, 40, 80, 120].map((from) => ids.slice(from, from + 40)).entries())
    await dure.transact((tx) => {
      for (const id of batch) tx.start(saga, null, { id, key: at === 0 ? 'rare' : 'common' })
      tx.start(other, null, { id: `${at}` })
    })
  await saga.get(ids[0]!).stop()
  const expectLists = async () => {
    expect(await idsOf(saga, { newestFirst: true })).toEqual(ids.toReversed())
    expect(await idsOf(saga, { state: 'running' })).toEqual(ids.slice(1))
    expect(await idsOf(saga, { key: 'rare', state: 'running', newestFirst: true, limit: 2 })).toEqual([
      ids[39],
      ids[38],
    ])
    expect(await idsOf(other, { state: 'running' })).toEqual([...'0123'])
  }
  await expectLists()
  // A worker of another version claims none of the runs.
  const worker = await dure.saga('full', () => {}, { version: 2 }).work()
  await dure.advance(30_000)
  await worker.close()
  expect(await rowsWith(dure, 'full\0overflow')).toEqual([])
  expect(await rowsWith(dure, `:${ids[0]}`)).toHaveLength(2)
  await expectLists()

  const late = ids.slice(0, 40).map((id) => `PRIVATE ${id}`)
  await dure.transact((tx) => {
    for (const id of late) tx.start(saga, null, { id, key: 'late' })
  })
  for (const id of late) await saga.get(id).stop()
  expect(await saga.purge({ key: 'late' })).toMatchObject({ runs: 40 })
  expect((await rowsWith(dure, 'PRIVATE')).filter((key) => key.startsWith('+saga'))).toEqual([])
})

test('a transaction that has no room for even one write to the index is refused', async () => {
  await using dure = await open()
  const saga = dure.saga('full', () => {})
  const starts = dure.transact((tx) => {
    for (let n = 0; n < 32; n++) tx.start(saga, null, { id: `${n}`, key: `${n}` })
  })
  await expect(starts).rejects.toThrow('the transaction writes 129 keys')
  expect(await idsOf(saga, {})).toEqual([])
})

test.for(['purge', 'retention'])(
  'a cancellation in a transaction takes effect before a %s',
  async (removal) => {
    await using dure = await open()
    const undo = vi.fn()
    const saga = dure.saga('paid', (steps) => steps.step('pay', () => {}, { undo }))
    const worker = await saga.work()
    const ids = [...'abcdefgh']
    for (const id of ids) await (await saga.start(null, { id, key: 'acme' })).result()
    await worker.close()
    await dure.transact((tx) => Promise.all(ids.map((id) => saga.get(id).cancel('refund', { tx }))))
    if (removal === 'purge') expect((await saga.purge({ key: 'acme' })).kept).toHaveLength(ids.length)
    else await dure.advance(8 * DAY)
    await saga.work()
    await dure.advance(1_000)
    expect(undo).toHaveBeenCalledTimes(ids.length)
  },
)

test('a purge finds the dead letters of expired runs, and spares a later run with the same id', async () => {
  await using dure = await open()
  await using app = await documentPipeline(dure)
  const { parent, child } = app
  for (const key of ['SECRET', 'PRIVATE', 'public']) {
    await dure.advance(10 * DAY)
    await (await parent.start({ text: key }, { id: 'p', key })).result()
  }
  expect(await parent.purge({ key: 'SECRET' })).toEqual({ runs: 0, jobs: 1, kept: [] })
  expect(await rowsWith(dure, 'SECRET')).toEqual([])
  expect(await child.get('p/child').result()).toBe('public')

  // A tombstone goes by itself once nothing else is left.
  expect(await child.purge({ key: 'child PRIVATE' })).toMatchObject({ jobs: 1 })
  await dure.advance(2 * DAY)
  expect(await rowsWith(dure, 'PRIVATE')).toEqual([])
})
