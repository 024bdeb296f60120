import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Steps } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'

const MINUTE = 60_000
const DAY = 86_400_000

async function started(dure: TestDure, body: (steps: Steps) => unknown) {
  const saga = dure.saga('s', body)
  await saga.work()
  const run = await saga.start(null, { id: 'x' })
  await dure.advance(MINUTE)
  return run
}

const sources = ['its step', 'a later step', 'parallel steps', 'jobs', 'a lock', 'slow code'] as const

test.for(sources.flatMap((source) => ['done', 'waiting'].map((state) => ({ source, state }))))(
  'each attempt of an undo sees the result of $source when a $state run is cancelled',
  async ({ source, state }) => {
    await using dure = await testDure({ logger: recordingLogger() })
    const queue = dure.queue<number, number>('q')
    await queue.work(({ data }) => data)
    const seen: unknown[] = []
    const run = await started(dure, async (steps) => {
      let booking: unknown
      const undo = () => seen.push(booking) > 1 || Promise.reject(new Error('unavailable'))
      const first = () => steps.step('first', () => 7, { undo })
      const second = () => steps.step('second', () => 7)
      booking = await {
        'its step': first,
        'a later step': () => first().then(second),
        'parallel steps': async () => (await Promise.all([first(), second()]))[1],
        jobs: async () => (await steps.jobs('jobs', queue, [7], { undo }))[0],
        'a lock': () => first().then(() => dure.lock('l', second)),
        'slow code': () => first().then(() => dure.sleep(50).then(second)),
      }[source]()
      if (state === 'done') return
      await steps.sleep('stay', DAY)
      booking = 'used'
    })
    expect(await run.state()).toMatchObject({ state })
    await run.cancel()
    await dure.advance(5_000)
    expect(seen).toEqual([7, 7])
  },
)

test('a saga, a step, a transaction and a job may return the results of functions that return nothing', async () => {
  const logger = recordingLogger()
  await using dure = await testDure({ logger })
  const mailAll = () => Promise.all([Promise.resolve()])
  const queue = dure.queue<boolean, unknown>('q')
  await queue.work(({ data }) => (data ? mailAll() : undefined))
  const run = await started(dure, async (steps) => ({
    step: await steps.step('step', ({ key }) => dure.transact(mailAll, { idempotencyKey: key })),
    jobs: await steps.jobs('jobs', queue, [false, true]),
  }))
  expect(await run.result({ waitMs: 0 })).toEqual({ step: [null], jobs: [null, [null]] })
  expect(logger.events()).toEqual(['type-changed', 'type-changed'])
})

test('a step may return the job that it has added', async () => {
  await using dure = await testDure()
  const run = await started(dure, (steps) =>
    steps.step('add', ({ key }) => dure.queue('q').add(1, { idempotencyKey: key })),
  )
  expect(await run.result({ waitMs: 0 })).toEqual({ id: 's/x/add', isDuplicate: false })
})

test('a run receives all of many concurrent messages', async () => {
  await using dure = await testDure()
  const numbers = Array.from({ length: 130 }, (_, n) => n)
  const run = await started(dure, async (steps) => {
    const received: number[] = []
    await steps.receive('go')
    for (const n of numbers) received.push(await steps.receive(`vote ${n}`, { sentAs: 'vote' }))
    return received.sort((left, right) => left - right)
  })
  await Promise.all(numbers.map((n) => run.send('vote', n)))
  await run.send('go')
  expect(await run.result()).toEqual(numbers)
})

test('steps may be destructured', async () => {
  await using dure = await testDure()
  const saga = dure.saga('s', async ({ step, sleep, continueAsNew, ...rest }, isLast: boolean) => {
    await sleep('wait', 5)
    return isLast ? step('id', () => rest.id) : continueAsNew(true)
  })
  await saga.work()
  const run = await saga.start(false, { id: 'x' })
  await dure.advance(1_000)
  expect(await run.result()).toBe('x')
})
