import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

class Declined extends Error {}
class CardExpired extends Declined {}

test.for([20_000, 3 * HOUR])('runs finish by themselves after an outage of %d ms', async (outageMs) => {
  const { dure, deploy, logged } = await releases({ undoOn: [Declined] })
  const upAtMs = Date.now() + outageMs
  const keys = new Set<string>()
  let refunds = 0
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => true, { undo: () => refunds++ })
    await steps.step('mail', ({ key }) => keys.add(key) && (Date.now() >= upAtMs || fail('503')))
  })
  const runs = await Promise.all(range(3).map((id) => saga.start(0, { id: `${id}` })))
  await dure.advance(outageMs + 12 * MINUTE)
  expect([await Promise.all(runs.map(stateOf)), refunds, keys.size]).toEqual([['done', 'done', 'done'], 0, 3])
  expect(logged('stuck')).toHaveLength(3)
})

test('a run whose function keeps throwing stops retrying after 23 hours, and waits for an operator', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const attemptsAtMs: number[] = []
  let isBroken = true
  const mail = () => attemptsAtMs.push(Date.now()) && isBroken && fail('a bug')
  const run = await (await deploy(mail)).start(0, { id: 'a' })
  await dure.advance(2 * DAY)
  expect(attemptsAtMs[1]! - attemptsAtMs[0]!).toBeLessThan(MINUTE)
  expect(attemptsAtMs.at(-1)! - attemptsAtMs[0]!).toSatisfy((ms) => ms > 22 * HOUR && ms < DAY)
  isBroken = false
  expect(await stateOf(run)).toBe('stuck')
  await run.retry()
  expect(await run.result()).toBe(false)
})

test.for(['function', 'step', 'cause', 'job', 'child'] as const)(
  'a listed error compensates the run without a retry (thrown by: %s)',
  async (source) => {
    const { dure, deploy } = await releases({ undoOn: [Declined] })
    const events: string[] = []
    const decline = (): never => {
      events.push('declined')
      throw new CardExpired('the card has expired')
    }
    const queue = dure.queue<number>('cards')
    await queue.work(decline)
    const child = dure.saga('payment', (steps) => steps.step('charge', decline))
    await child.work()
    const ways = {
      function: async () => decline(),
      step: (steps: Steps) => steps.step('pay', decline),
      cause: (steps: Steps) =>
        steps.step('pay', decline).catch((cause) => Promise.reject(new Error('no payment', { cause }))),
      job: (steps: Steps) => steps.jobs('pay', queue, [1]),
      child: (steps: Steps) => steps.call('pay', child, undefined),
    }
    const saga = await deploy(async (steps) => {
      await steps.step('reserve', () => true, { undo: () => events.push('release') })
      await ways[source](steps)
    })
    const run = await saga.start(0, { id: 'a' })
    await dure.advance(MINUTE)
    expect([await stateOf(run), events]).toEqual(['undone', ['declined', 'release']])
  },
)

test.for(['job', 'child'] as const)('an outage in a %s holds the run until it has passed', async (source) => {
  const { dure, deploy } = await releases({ undoOn: [Declined] })
  let isDown = true
  let refunds = 0
  const mail = () => isDown && fail('503')
  const queue = dure.queue<number, unknown>('mail')
  await queue.work(mail)
  const child = dure.saga('mail', async (steps) => {
    await steps.step('render', () => true, { undo: () => refunds++ })
    await steps.step('send', mail)
  })
  await child.work()
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => true, { undo: () => refunds++ })
    await (source === 'job' ? steps.jobs('mail', queue, [1]) : steps.call('mail', child, undefined))
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(30 * MINUTE)
  isDown = false
  await dure.advance(30 * MINUTE)
  expect([await stateOf(run), refunds]).toEqual(['done', 0])
})

test('a listed error that the function catches compensates nothing', async () => {
  const { deploy } = await releases({ undoOn: [Declined] })
  const pay = () => Promise.reject(new Declined('no funds'))
  const saga = await deploy((steps) => steps.step('pay', pay, { undo: () => fail() }).catch(() => 'invoice'))
  expect(await (await saga.start(0, { id: 'a' })).result()).toBe('invoice')
})

test('a bug in the function holds the run, which continues when the fix is deployed', async () => {
  const { dure, deploy } = await releases({ undoOn: [Declined] })
  const pay = (steps: Steps) => steps.step('pay', () => 'receipt', { undo: () => fail() })
  const run = await (await deploy((steps) => pay(steps).then(fail))).start(0, { id: 'a' })
  await dure.advance(HOUR)
  expect(await stateOf(run)).toBe('stuck')
  await deploy(pay)
  await dure.advance(15 * MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('receipt')
})

test('a run that outgrows the size of an input is warned first, and then held', async () => {
  const { dure, logged } = await start()
  let undone = 0
  const turn = async (steps: Steps, history: string[]): Promise<never> => {
    const answer = await steps.step('tool', () => 'x'.repeat(300_000), { undo: () => undone++ })
    return steps.continueAsNew([...history, answer])
  }
  const saga = dure.saga('agent', turn, { undoOn: [] })
  await saga.work()
  const run = await saga.start([], { id: 'a' })
  await dure.advance(10_000)
  expect([await stateOf(run), undone, logged('saga-near-limit').length]).toEqual(['stuck', 0, 1])
})

test('undoOn refuses anything but classes', async () => {
  const { dure } = await start()
  for (const undoOn of [Declined, ['Declined'], [new Declined()], [() => true]])
    expect(() => dure.saga('order', () => {}, { undoOn } as never)).toThrow(/pass an array of named classes/)
})
