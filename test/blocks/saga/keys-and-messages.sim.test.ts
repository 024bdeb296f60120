import { describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Saga, Steps } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE

async function open() {
  const logger = recordingLogger()
  const keys: unknown[] = []
  const dure = await testDure({ logger, around: ({ key }, next) => keys.push(key) && next() })
  const count = (name: string): number => logger.events().filter((event) => event === name).length
  return { dure, keys, count, [Symbol.asyncDispose]: () => dure.close() }
}

async function working(dure: TestDure, body: (steps: Steps) => unknown) {
  const saga = dure.saga('s', body, undoAlways)
  await saga.work()
  return saga
}

describe('the key of a child', () => {
  test.each<[string, string | undefined, (() => string | undefined) | undefined]>([
    ['is missing', 'acme', undefined],
    ['returns undefined', undefined, () => undefined],
    ['returns own', 'own', () => 'own'],
  ])('whose key function %s is %s', async (_, expected, key) => {
    await using app = await open()
    const child = app.dure.saga('child', (steps) => steps.step('query', () => 1), { key })
    await child.work()
    const parent = await working(app.dure, (steps) => steps.call('child', child, null))
    await parent.start(null, { id: 'a', key: 'acme' })
    await app.dure.advance(MINUTE)
    expect(app.keys).toEqual([expected])
  })

  test.each(['function', 'step'])('cannot deadlock a recursive call in a %s under perKey', async (where) => {
    await using app = await open()
    const { dure } = app
    const saga: Saga<number, number> = dure.saga(
      'tree',
      async (steps, depth: number): Promise<number> => {
        const call = async () => 1 + (await steps.call('child', saga, depth - 1))
        if (depth === 0) return steps.step('leaf', () => 0)
        return where === 'step' ? steps.step('outer', call) : call()
      },
      { perKey: { concurrency: 1 } },
    )
    await saga.work()
    const runs = await Promise.all(['a', 'b'].map((id) => saga.start(2, { id, key: 'acme' })))
    await dure.advance(HOUR)
    for (const run of runs) expect(await run.result({ waitMs: 0 })).toBe(2)
    expect((await saga.get('a/child/child').state())!.key).toBe(where === 'function' ? 'acme' : undefined)
    expect(app.count('key-not-inherited')).toBe(where === 'function' ? 0 : 1)
  })
})

describe('a message that is never received', () => {
  test.each(['done', 'undone'])('is logged, and listed in the state of a run that is %s', async (state) => {
    await using app = await open()
    const saga = await working(app.dure, async (steps) => {
      await steps.receive('turn 1', { sentAs: 'question', waitMs: MINUTE }).catch(() => undefined)
      await steps.step('summarize', () => app.dure.sleep(20_000))
      if (state === 'undone') throw new Error('declined')
    })
    const run = await saga.start(null, { id: 'a' })
    await app.dure.advance(70_000)
    await run.send('question', 'hello')
    const sent = { name: 'question', sentAtMs: Date.now() }
    expect(await run.state()).not.toHaveProperty('unreceived')
    await app.dure.advance(HOUR)
    expect((await run.state())!.unreceived).toEqual([sent])
    expect(await run.state({ results: true })).toMatchObject({
      state,
      unreceived: [{ ...sent, data: 'hello' }],
    })
    expect(app.count('message-unreceived')).toBe(1)
  })

  test('is listed for each run in which it lost a race, but logged once', async () => {
    await using app = await open()
    const saga = await working(app.dure, async (steps) => {
      await steps.race('answer', {
        yes: () => steps.receive('yes'),
        no: () => steps.receive('refusal', { sentAs: 'no' }),
        both: () => steps.receive('first').then(() => steps.receive('second')),
      })
      await steps.sleep('wait', MINUTE)
    })
    for (const id of ['a', 'b']) {
      const run = await saga.start(null, { id })
      for (const name of ['first', 'yes', 'no']) await run.send(name).then(() => app.dure.advance(1_000))
      await app.dure.advance(HOUR)
      expect((await run.state())!.unreceived).toMatchObject([{ name: 'first' }, { name: 'no' }])
    }
    expect(app.count('message-unreceived')).toBe(1)
  })

  test('is not reported if the run receives it after continueAsNew', async () => {
    await using app = await open()
    const saga = app.dure.saga('s', (steps, isNew: boolean) =>
      isNew ? steps.receive('m') : steps.sleep('wait', MINUTE).then(() => steps.continueAsNew(true)),
    )
    await saga.work()
    const run = await saga.start(false, { id: 'a' })
    await run.send('m', 1)
    await app.dure.advance(HOUR)
    expect([await run.result(), (await run.state())!.unreceived, app.count('message-unreceived')]).toEqual([
      1,
      undefined,
      0,
    ])
  })
})

test('a send that repeats its idempotency key succeeds after the run has ended, and a new one fails', async () => {
  await using app = await open()
  const run = await (await working(app.dure, (steps) => steps.receive('paid'))).start(null, { id: 'a' })
  await run.send('paid', 1, { idempotencyKey: 'k' })
  await app.dure.advance(MINUTE)
  await run.send('paid', 1, { idempotencyKey: 'k' })
  await app.dure.transact((tx) => run.send('paid', 1, { idempotencyKey: 'k', tx }))
  await app.dure.advance(MINUTE)
  await expect(run.send('paid', 1, { idempotencyKey: 'other' })).rejects.toMatchObject({ code: 'ended' })
  expect([await run.result(), app.count('message-dropped')]).toEqual([1, 0])
})

test.each([
  ['Headers refuses it', (key: string) => void new Headers({ key }), 1],
  ['it is encoded', (key: string) => void new Headers({ key: encodeURIComponent(key) }), 0],
  ['the step fails for another reason', () => Promise.reject(new Error('declined')), 0],
])('a Korean step name stays in the key, with a warning only if needed: %s', async (_, send, warnings) => {
  await using app = await open()
  const keys = new Set<string>()
  const saga = await working(app.dure, (steps) => steps.step('결제', ({ key }) => keys.add(key) && send(key)))
  await saga.start(null, { id: 'a' })
  await app.dure.advance(HOUR)
  expect([[...keys], app.count('key-not-ascii')]).toEqual([['s/a/결제'], warnings])
})
