import { expect, test } from 'vitest'
import { enqueueSaga } from '../../../src/blocks/saga/storage/saga-queues.ts'
import { type RunRecord, rowKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import type { Dure, Step } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { documentPipeline, rowsWith } from '../../support/block-suites/saga-runs-suite.ts'
import { DAY, fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

// The rows in this file have only the fields of 0.2.0, unless a case adds more.

const STARTED_AT = 1_000
const ended = (order: number) => ({ order, beganAt: 1_001, endedAt: 1_002 + order, end: {}, undo: 'asked' })

async function storeRun({ store }: Dure, name: string, fields: object, steps: object = {}): Promise<void> {
  const [saga, id] = name.split(/\/(.*)/) as [string, string]
  const run = { version: 1, phase: 'running', startedAt: STARTED_AT, dueAt: STARTED_AT, ...fields }
  const put = (key: Uint8Array, row: unknown) =>
    ({ kind: 'put', key, value: utf8(JSON.stringify(row)) }) as const
  await store.commit({
    operations: [
      put(rowKey(saga, 'run', id), run),
      ...Object.entries({ '': {}, ...steps }).map(([step, row]) => put(rowKey(saga, 'log', id, step), row)),
      ...enqueueSaga(saga, id, run as RunRecord, STARTED_AT),
    ],
  })
}

const undoing = { phase: 'undoing', error: 'it failed' }
const unused = { keyUses: [] }

test.for<[string, object, object, string[]]>([
  [
    'a run without an id of its own',
    {},
    {},
    ['order/7/ship', 'order/7/ship~undo~1000', 'order/7/pay~undo~1000', 'order/7/book~undo~1000'],
  ],
  ['a compensation that may be in flight', undoing, {}, ['order/7/pay', 'order/7/book~undo~1000']],
  [
    'a compensation that scopes its keys',
    { ...undoing, runId: 'abc', scopesUndo: true },
    {},
    ['order/7/pay~undo~abc', 'order/7/book~undo~abc'],
  ],
  [
    'steps that are known not to have used their keys',
    { ...undoing, runId: 'abc', scopesUndo: true },
    unused,
    ['order/7/pay', 'order/7/book'],
  ],
  [
    'a run that reuses an id',
    { ...undoing, isIdReused: true },
    unused,
    ['order/7/pay~1000', 'order/7/book~1000'],
  ],
  ['a later generation', { ...undoing, generation: 2 }, {}, ['order#2/7/pay', 'order#2/7/book~undo~1000']],
])('the idempotency keys do not change for %s', async ([, run, step, expected]) => {
  const { dure } = await start()
  await storeRun(dure, 'order/7', run, { book: { ...ended(0), ...step }, pay: { ...ended(1), ...step } })
  const keys: string[] = []
  const add = async ({ key }: Pick<Step, 'key'>) =>
    void keys.push((await dure.queue('effects').add(null, { idempotencyKey: key })).id)
  const saga = dure.saga('order', async (steps) => {
    for (const name of ['book', 'pay', 'ship']) await steps.step(name, add, { undo: add })
    await steps.receive('never')
  })
  await saga.work()
  await dure.advance(MINUTE)
  await saga.get('7').cancel()
  await dure.advance(MINUTE)
  expect(await saga.get('7').state()).toMatchObject({ state: 'undone' })
  expect(keys).toEqual(expected)
})

test('a child of a run without an id of its own gets the usual id, or one that names the start time', async () => {
  const { dure } = await start()
  await storeRun(dure, 'order/7', {})
  const child = dure.saga('parcel', (steps) => steps.step('send', ({ key }) => key))
  await child.start(undefined, { id: '7/taken' })
  const saga = dure.saga('order', async (steps) => [
    await steps.call('free', child, undefined),
    await steps.call('taken', child, undefined),
  ])
  await Promise.all([saga.work(), child.work()])
  expect(await saga.get('7').result()).toEqual(['parcel/7/free/send', 'parcel/7/taken~order~1000/send'])
})

test.for([
  ['it failed', undefined],
  ['it was cancelled', true],
] as const)(
  'a compensation that began because "%s" keeps that cause, until a restart',
  async ([error, isCancelled]) => {
    const { dure } = await start()
    await storeRun(dure, 'order/7', { phase: 'undoing', error }, { pay: ended(0) })
    const saga = dure.saga('order', (steps) => steps.step('pay', () => {}, { undo: () => {} }))
    await saga.work()
    await dure.advance(MINUTE)
    const state = await saga.get('7').state()
    expect([state?.state, state?.isCancelled]).toEqual(['undone', isCancelled])
    await saga.get('7').restart()
    await dure.advance(MINUTE)
    expect(await saga.get('7').state()).toMatchObject({ state: 'done' })
    expect(await saga.get('7').state()).not.toHaveProperty('isCancelled')
  },
)

test('the marker of a repaired journal is not a step, and is removed with its run', async () => {
  const { dure } = await start()
  const marker = '(held or repaired run: retry it when all workers have Dure 0.4)'
  await storeRun(dure, 'order/7', {}, { [marker]: {}, pay: ended(0) })
  const saga = dure.saga('order', (steps) => steps.step('pay', () => {}, { undo: () => {} }))
  await saga.work()
  await saga.get('7').result()
  expect((await saga.get('7').state())?.steps.map(({ name }) => name)).toEqual(['pay'])
  await dure.advance(8 * DAY)
  expect(await rowsWith(dure, marker)).toEqual([])
})

test('a retry keeps a message whose name was not recorded, and warns that it assumes the name', async () => {
  const { dure, logged } = await start()
  const approve = {
    order: 0,
    beganAt: 1_001,
    untilMs: 9_000,
    occurredAt: 1_002,
    endedAt: 1_002,
    end: { result: 1 },
  }
  await storeRun(dure, 'order/7', {}, { approve })
  let attempts = 0
  const saga = dure.saga(
    'order',
    async (steps) => {
      const approval = await steps.receive('approve')
      await steps.step('pay', () => attempts++ > 0 || Promise.reject(new Error('bug')), { attempts: 1 })
      return approval
    },
    { onError: () => 'stuck' },
  )
  await saga.work()
  await dure.advance(MINUTE)
  await saga.get('7').retry({ from: 'approve', keepMessages: true })
  expect(await saga.get('7').result()).toBe(1)
  expect(logged('message-dropped')).toMatchObject([{ steps: ['approve'] }])
})

test('a purge finds the jobs of an old run, and a child that has forgotten its parent', async () => {
  const { dure } = await start()
  const key = 'SECRET'
  await using app = await documentPipeline(dure)
  const run = await app.parent.start({ text: key, end: 'wait' }, { id: 'a', key })
  await dure.advance(MINUTE)
  for await (const row of dure.store.range(prefixRange(utf8('+saga\0')))) {
    if (!['run', 'log'].includes(text(row.key).split('\0')[2]!)) continue
    const { runId, owner, childSagas, child, ...old } = JSON.parse(text(row.value))
    await dure.store.put(row.key, utf8(JSON.stringify(old)))
  }
  expect(await app.child.purge({ key: `child ${key}` })).toMatchObject({ runs: 0, kept: [{ id: 'a/child' }] })
  await app.parent.get(run.id).send('go')
  await app.parent.get(run.id).result()
  expect(await app.parent.purge({ key })).toEqual({ runs: 2, jobs: 2, kept: [] })
  expect(await rowsWith(dure, key)).toEqual([])
})

test.for([
  { attempts: undefined, lastHour: 3 },
  { attempts: 2, lastHour: 0 },
])(
  'a retry that a stuck run of 0.8.0 has scheduled takes place, within its 23 hours (attempts: $attempts)',
  async ({ attempts, lastHour }) => {
    const { dure } = await start()
    const startMs = Date.now()
    const beganAt = startMs - 20 * HOUR
    const stuck = {
      phase: 'stuck',
      stuck: { phase: 'running', reason: 'the step ship failed: 503' },
      repair: { failed: [1] },
      holds: { sinceMs: beganAt + 15_000, count: 150, at: 1 },
    }
    const ship = {
      order: 1,
      beganAt,
      endedAt: startMs - MINUTE,
      failures: 5,
      end: { failed: { message: '503' } },
    }
    await storeRun(dure, 'order/7', stuck, { pay: ended(0), ship })
    const hours: number[] = []
    let refunds = 0
    const saga = dure.saga('order', async (steps) => {
      await steps.step('pay', () => fail('it was repeated'), { undo: () => refunds++ })
      await steps.step('ship', () => hours.push(Math.round((Date.now() - startMs) / HOUR)) && fail('503'), {
        attempts,
      })
    })
    await saga.work()
    await dure.advance(2 * DAY)
    expect([hours.at(-1), refunds]).toEqual([lastHour, 0])
    expect(await saga.get('7').state()).toMatchObject({ state: 'stuck', awaitsRepair: true })
  },
)

const declined = { failed: { message: 'sold out', listedAs: 'SoldOut' } }

test.for<[string, object, boolean]>([
  ['the code that added it', { end: { result: 'checked' }, undo: undefined }, true],
  ['a rollback', { end: { result: 'checked' }, undo: undefined }, false],
  ['a rollback, after a business error', { end: declined }, false],
])('a step that ran in the past of its run replays under %s', async ([, fields, hasStep]) => {
  const { dure } = await start()
  const audit = { ...ended(2), ...fields, isAdded: true }
  await storeRun(dure, 'order/7', {}, { pay: ended(0), pack: ended(1), audit })
  const saga = dure.saga('order', async (steps) => {
    const checked = hasStep && (await steps.step('audit', () => fail('it was repeated')))
    for (const name of ['pay', 'pack']) await steps.step(name, () => fail('it was repeated'), { undo() {} })
    return [checked, await steps.step('ship', () => 'shipped')]
  })
  await saga.work()
  await dure.advance(MINUTE)
  expect(await saga.get('7').result({ waitMs: 0 })).toEqual([hasStep && 'checked', 'shipped'])
})
