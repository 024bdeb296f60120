import { expect, test } from 'vitest'
import type { SagaOptions, Steps } from '../../../src/entries/index.ts'
import type { TestDure } from '../../../src/entries/testing.ts'
import { DAY, fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'
import { stateOf } from './releases.ts'

class Declined extends Error {}

type Body = (steps: Steps, mail: () => unknown, dure: TestDure) => unknown

/** Starts a run whose mail server is down for `outageMs`. `calls` has the time of each call, from the start. */
async function inOutage(outageMs: number, body: Body, options: SagaOptions = {}) {
  const { dure, logged } = await start()
  const startMs = Date.now()
  const calls: number[] = []
  const mail = () => (calls.push(Date.now() - startMs) && calls.at(-1)! < outageMs ? fail('503') : 'sent')
  const saga = dure.saga('order', (steps) => body(steps, mail, dure), { undoOn: [Declined], ...options })
  await saga.work()
  return { dure, logged, saga, calls, run: await saga.start(null, { id: 'a' }) }
}

const sendsMail: Body = (steps, mail) => steps.step('mail', mail)

test('an outage runs no catch or finally block, and is reported once while the run is stuck', async () => {
  const seen: string[] = []
  const { dure, logged, saga, run, calls } = await inOutage(2 * HOUR, async (steps, mail) => {
    try {
      return await steps.step('mail', mail)
    } catch (error) {
      seen.push('catch')
      throw error
    } finally {
      await steps.step('release', () => seen.push('finally'))
    }
  })
  await dure.advance(HOUR)
  const state = await run.state()
  expect(state).toMatchObject({ state: 'stuck', isRetrying: true, waitsFor: ['mail'] })
  expect(state!.error).toMatch(/the step mail has failed \d+ times, and is being retried: 503/)
  expect([seen, (await Array.fromAsync(saga.list({ state: 'stuck' }))).length]).toEqual([[], 1])
  await dure.advance(state!.retryAtMs! - Date.now() + 200)
  expect(Date.now() - state!.startedAtMs - calls.at(-1)!).toBeLessThanOrEqual(200)
  await dure.advance(HOUR + 5 * MINUTE)
  expect([await run.result({ waitMs: 0 }), seen, logged('stuck').length]).toEqual(['sent', ['finally'], 1])
})

test('a listener that is awaited later survives an outage', async () => {
  const { dure, run } = await inOutage(30_000, async (steps, mail) => {
    const tracking = (async () => {
      for await (const { number } of steps.messages('status', ['status'], { waitMs: HOUR }))
        await steps.step(`mail ${number}`, mail)
      return 'tracked'
    })()
    await steps.sleep('return period', 3 * DAY)
    return tracking
  })
  await run.send('status')
  await dure.advance(4 * DAY)
  expect(await run.result({ waitMs: 0 })).toBe('tracked')
})

test('the messages, timers and slow steps of other branches continue while a step is retried', async () => {
  const seen: string[] = []
  const { dure, run } = await inOutage(DAY, (steps, mail, dure) =>
    Promise.all([
      steps.step('mail', mail),
      steps.receive('note').then(() => steps.step('noted', () => seen.push('note'))),
      steps.sleep('timer', HOUR).then(() => steps.step('timed', () => seen.push('timer'))),
      steps.step('slow', () => dure.sleep(10 * MINUTE).then(() => seen.push('slow')), { timeoutMs: HOUR }),
    ]),
  )
  await dure.advance(30 * MINUTE)
  await run.send('note')
  await dure.advance(100)
  expect(seen).toEqual(['slow', 'note'])
  await dure.advance(30 * MINUTE + 200)
  expect([seen, await stateOf(run)]).toEqual([['slow', 'note', 'timer'], 'stuck'])
})

test('the last attempt is made when the time is up, and the run then waits for an operator', async () => {
  const { dure, run, calls } = await inOutage(DAY, sendsMail, { retryForMs: HOUR })
  await dure.advance(2 * DAY)
  expect(Math.round((calls.at(-1)! - calls[0]!) / 1_000)).toBe(3_600)
  expect(await run.state()).toMatchObject({ state: 'stuck', awaitsRepair: true })
  await run.retry()
  expect(await run.result()).toBe('sent')
})

test.for([
  { what: 'a business error', handler: () => Promise.reject(new Declined()), options: {}, runs: 1 },
  { what: 'attempts', handler: fail, options: { attempts: 3 }, runs: 3 },
  { what: 'its own time', handler: fail, options: { retryForMs: 2_500, backoffMs: 1_000 }, runs: 4 },
])('$what ends the retries of a step early', async ({ handler, options, runs }) => {
  let count = 0
  const { dure, run } = await inOutage(0, (steps) =>
    steps.step('mail', () => ++count && handler(), options).catch(({ code }) => code),
  )
  await dure.advance(MINUTE)
  expect([await run.result(), count]).toEqual(['step-failed', runs])
})

test('an operator can retry, skip or cancel a run whose step is being retried', async () => {
  const undone: string[] = []
  const { dure, saga, run, calls } = await inOutage(DAY, async (steps, mail) => {
    await steps.step('book', () => {}, { undo: () => undone.push(steps.id) })
    return steps.step('mail', mail)
  })
  await dure.advance(HOUR)
  const before = calls.length
  expect(await run.retry()).toBe(true)
  await dure.advance(100)
  expect([calls.length - before, await stateOf(run)]).toEqual([1, 'stuck'])
  const other = await saga.start(null, { id: 'b' })
  await dure.advance(HOUR)
  expect([await run.skip('mail', 'by hand'), await other.cancel()]).toEqual([true, true])
  await dure.advance(1_000)
  expect([await run.result({ waitMs: 0 }), await stateOf(other), undone]).toEqual([
    'by hand',
    'undone',
    ['b'],
  ])
})

test('a step inside a lock is retried without a suspension, and is reported once', async () => {
  const { dure, run, logged } = await inOutage(HOUR, (steps, mail, dure) =>
    dure.lock('mail', () => steps.step('mail', mail)),
  )
  await dure.advance(HOUR + 2 * MINUTE)
  expect([await run.result({ waitMs: 0 }), logged('stuck').length]).toEqual(['sent', 1])
})

test.for([
  ['timeout', (steps: Steps) => steps.receive('tip', { waitMs: 5 * MINUTE })],
  [
    'business error',
    (steps: Steps) => steps.step('tip', () => Promise.reject(new Declined()), { attempts: 1 }),
  ],
] as const)('a handled %s does not end the retries of another branch', async ([, tip]) => {
  const body: Body = (steps, mail) => Promise.all([tip(steps).catch(() => null), steps.step('mail', mail)])
  const { dure, run } = await inOutage(20 * MINUTE, body)
  await dure.advance(HOUR)
  expect(await run.result({ waitMs: 0 })).toEqual([null, 'sent'])
})

test('retryForMs must be a duration', async () => {
  const { dure, run } = await inOutage(0, (steps, mail) =>
    steps.step('mail', mail, { retryForMs: -1 }).catch(({ message }) => message),
  )
  expect(await run.result()).toContain('retryForMs is -1')
  expect(() => dure.saga('other', () => {}, { retryForMs: -1 })).toThrow('retryForMs is -1')
})
