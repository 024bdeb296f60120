import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { limitOf, stateOf } from './releases.ts'

const failsOnce = ({ attempt }: Step): number => (attempt === 1 ? fail('429') : attempt)

test('a semaphore around a step that retries gets its permit back', async () => {
  const { dure } = await start()
  const limit = limitOf(2)
  const saga = dure.saga('answer', (steps) => limit(() => steps.step('model', failsOnce)))
  await saga.work()
  const runs = await Promise.all(range(5).map((id) => saga.start(null, { id: `${id}` })))
  await dure.advance(MINUTE)
  expect(await Promise.all(runs.map(stateOf))).toEqual(Array(5).fill('done'))
})

test.for(['all', 'allSettled'] as const)(
  'a semaphore around the steps of Promise.%s keeps its permits through an outage',
  async (method) => {
    const { dure } = await start()
    const limit = limitOf(2)
    let isDown = true
    const body = async (steps: Steps) => {
      const mail = limit(() => steps.step('mail', () => isDown && fail('503'), { attempts: 2, backoffMs: 0 }))
      const invoice = limit(() =>
        steps.step('render', () => dure.sleep(100)).then(() => steps.step('file', () => 1)),
      )
      await (method === 'all'
        ? Promise.all([mail, invoice])
        : Promise.allSettled([mail, invoice]).then(() => mail))
    }
    const saga = dure.saga('order', body, { undoOn: [] })
    await saga.work()
    const run = await saga.start(null, { id: 'a' })
    for (const isLast of [false, false, true]) {
      await dure.advance(MINUTE)
      isDown = !isLast
      expect(await run.retry()).toBe(true)
    }
    await dure.advance(MINUTE)
    expect(await stateOf(run)).toBe('done')
  },
)

test('checkReplay returns the permits of a semaphore', async () => {
  const { dure } = await start()
  const limit = limitOf(2)
  const saga = dure.saga('answer', (steps) => limit(() => steps.step('model', () => 1)))
  for (const id of range(5)) await saga.start(null, { id: `${id}` })
  expect(await saga.checkReplay()).toEqual({ checked: 5, affected: 0, problems: [] })
})

test.for([
  { waitMs: MINUTE, calls: 1 },
  { waitMs: 2 * MINUTE, calls: 2 },
])('a function that sleeps for $waitMs ms is called $calls time(s)', async ({ waitMs, calls }) => {
  const { dure } = await start()
  let called = 0
  const saga = dure.saga('s', (steps) => {
    called++
    return steps.sleep('wait', waitMs)
  })
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(1_000)
  expect(await run.state()).toMatchObject({ state: 'waiting', waitsFor: ['wait'] })
  await dure.advance(waitMs)
  expect([await stateOf(run), called]).toEqual(['done', calls])
})

test('waiting runs take no slot, at most ten for each slot stay in memory, and they resume within the concurrency', async () => {
  const { dure } = await start()
  let [calls, running, mostRunning] = [0, 0, 0]
  const saga = dure.saga('s', async (steps) => {
    calls++
    await steps.sleep('wait', 30_000)
    await steps.step('work', async () => {
      mostRunning = Math.max(mostRunning, ++running)
      await dure.sleep(100)
      running--
    })
  })
  await saga.work({ concurrency: 2 })
  const runs = await Promise.all(range(25).map((id) => saga.start(null, { id: `${id}` })))
  await dure.advance(10_000)
  expect(calls).toBe(25)
  await dure.advance(30_000)
  expect([new Set(await Promise.all(runs.map(stateOf))), calls, mostRunning]).toEqual([
    new Set(['done']),
    30,
    2,
  ])
})

test('a long conversation is replayed only after a minute without a message', async () => {
  const { dure } = await start()
  let calls = 0
  const saga = dure.saga('chat', async (steps) => {
    calls++
    await Promise.all(range(50).map((i) => steps.step(`earlier ${i}`, () => i)))
    for (const turn of range(6)) await steps.receive(`turn ${turn}`, { sentAs: 'question' })
  })
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  for (const _ of range(5)) await dure.advance(50_000).then(() => run.send('question'))
  await dure.advance(HOUR)
  expect(calls).toBe(1)
  await run.send('question')
  await run.result()
  expect(calls).toBe(2)
})

test.for(['skip', 'cancel'] as const)('%s reaches a run that waits in memory at once', async (verb) => {
  const { dure } = await start()
  const saga = dure.saga('s', (steps) => steps.sleep('wait', MINUTE))
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(1_000)
  const acting = verb === 'skip' ? run.skip('wait') : run.cancel()
  await dure.advance(2_000)
  expect([await acting, await stateOf(run)]).toEqual([true, verb === 'skip' ? 'done' : 'undone'])
})

test.for(['shutdown', 'crash'])('another worker resumes a run that waited in memory at a %s', (end) =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const body = (steps: Steps) =>
      steps.sleep('wait', 50_000).then(() => steps.step('now', () => runtime.clock.wallMs()))
    const first = start()
    const worker = await first.dure.saga('s', body).work()
    const saga = start().dure.saga('s', body)
    const startMs = runtime.clock.wallMs()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(2_000)
    if (end === 'crash') first.kill()
    else await worker.close()
    expect(runtime.clock.wallMs() - startMs).toBeLessThan(3_000)
    await saga.work()
    expect((await run.result({ waitMs: 2 * MINUTE })) - startMs).toSatisfy(
      (ms) => ms >= 50_000 && ms < 52_000,
    )
  }),
)
