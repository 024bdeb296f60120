import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { sampleLists } from '../api/console/sample-lists.ts'
import { ListHistory, packList } from './list-history.ts'

const lock = (name: string) => packList({ items: [{ name }], hasMore: false })
const nameAt = (history: ListHistory, atMs: number) => history.at('locks', atMs)?.items[0]?.name

test('a list is kept when it changes, and is unknown before, after a failed reading and in a gap', () => {
  const history = new ListHistory()
  for (const [i, locks] of [lock('a'), lock('a'), null, lock('b')].entries())
    history.add({ at_ms: 10 * (i + 1), changed: { locks } })
  expect(history.between(10, 20)).toEqual([{ at_ms: 20, changed: {} }])
  expect([9, 10, 29, 30, 40, 99_000].map((ms) => nameAt(history, ms) ?? '?').join('')).toBe('?aa?b?')
})

test.for([
  { limit: '15 minutes', sizeBytes: 10, kept: 181 },
  { limit: '2 MiB', sizeBytes: 100_000, kept: 20 },
])('readings beyond $limit are dropped, and an unchanged list stays', ({ sizeBytes, kept }) => {
  const [history, copy] = [new ListHistory(), new ListHistory()]
  for (let i = 1; i <= 200; i++)
    history.add({ at_ms: 5_000 * i, changed: { locks: lock('a'), queues: String(i).padEnd(sizeBytes) } })
  const readings = history.between(0, 1e6)
  expect(readings.length).toBe(kept)
  for (const reading of readings) copy.add(reading)
  expect([nameAt(copy, 5_000), nameAt(copy, 1e6)]).toEqual([undefined, 'a'])
})

test('a list that needs too much reading is left out, and the others are kept', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const missing = async () => Object.entries(await sampleLists(store)).filter(([, list]) => list === null)
  const queue = new Dure(store).queue<string>('mails')
  await queue.add('small')
  expect(await missing()).toEqual([])
  for (let i = 0; i < 90; i++) await queue.add('x'.repeat(100_000))
  expect(await missing()).toEqual([])
  const dure = new Dure(store)
  for (let i = 0; i < 90; i++) await dure.saga('trip', () => 1).start(undefined, { id: `${i}` })
  expect(await missing()).toEqual([])
  const range = store.range.bind(store)
  store.range = async function* (keys, options) {
    // Pad the rows of the sagas, which stays valid JSON, until their list exceeds the limit.
    const isOfSagas = text(keys.from).startsWith('+saga')
    for await (const row of range(keys, options))
      yield isOfSagas ? { ...row, value: concatBytes([row.value, utf8(' '.repeat(100_000))]) } : row
  }
  expect(await missing()).toEqual([['sagas', null]])
})

test('dead letters and steps are kept within limits, and a saga in progress goes first', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const mails = dure.queue<string>('mails')
  await using _worker = await mails.work(
    ({ data }) => (data === 'good' ? undefined : Promise.reject(new Error('no'))),
    {
      attempts: 1,
    },
  )
  const trip = dure.saga('trip', (steps) => steps.step('room', () => 1))
  const sagas = await trip.work()
  for (let i = 10; i < 31; i++) {
    await expect((await mails.add('x'.repeat(900))).result()).rejects.toThrow()
    // Add a job that succeeds, because a worker's circuit breaker opens when all jobs fail.
    await (await mails.add('good')).result()
    await (await trip.start(undefined, { id: `t-${i}` })).result()
  }
  await sagas[Symbol.asyncDispose]()
  await trip.start(undefined, { id: 'z' })
  const history = new ListHistory()
  history.add({ at_ms: 1, changed: await sampleLists(dure.store) })
  const items = Array(20).fill({ data: `${'x'.repeat(200)}…` })
  expect(history.at('letters', 1, 'mails')).toMatchObject({ items, hasMore: true })
  const steps = ['z', 't-28', 't-29'].map((id) => history.at('steps', 1, `trip/${id}`)?.items.length)
  expect(steps).toEqual([0, 1, undefined])
})
