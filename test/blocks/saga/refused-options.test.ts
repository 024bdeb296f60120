import { expect, test } from 'vitest'
import type { Queue, Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { type Body, releases, stateOf } from './releases.ts'

type Ship = (steps: Steps, queue: Queue<number>, options: object) => Promise<unknown>

const step: Ship = (steps, _, options) => steps.step('ship', () => {}, options)
const jobs: Ship = (steps, queue, options) => steps.jobs('ship', queue, [1], options)
const noJobs: Ship = (steps, queue, options) => steps.jobs('ship', queue, [], options)

/** Starts an order that has been paid, and ships after an hour. Its function refunds after any error. */
async function paidOrder(ship: Ship) {
  const app = await releases()
  const queue = app.dure.queue<number>('parcels')
  const effects: string[] = []
  const order =
    (options: object): Body =>
    async (steps) => {
      await steps.step('pay', () => effects.push('pay'), { undo: () => effects.push('refund') })
      await steps.sleep('pack', HOUR)
      await ship(steps, queue, options).catch(() => steps.step('give up', () => fail(), { attempts: 1 }))
      return 'shipped'
    }
  const run = await (await app.deploy(order({}))).start(0, { id: 'a' })
  await app.dure.advance(MINUTE)
  return { ...app, queue, effects, order, run }
}

test.for<[string, Ship, object, string]>([
  ['a misspelled option of a step', step, { retryFor: HOUR }, 'did you mean "retryForMs"?'],
  ['a misspelled option of a fan-out', jobs, { backoff: 5 }, 'did you mean "backoffMs"?'],
  ['an option of the wrong type', step, { attempts: '1' }, 'attempts is a string'],
  ['a flag of the wrong type', jobs, { allSettled: 'yes' }, 'allSettled is a string'],
  ['a misplaced option of a fan-out', jobs, { concurrency: 3 }, 'set it on queue.work'],
  ['an invalid setting of jobs', jobs, { attempts: '1' }, 'attempts is "1"'],
  ['an invalid setting of an empty fan-out', noJobs, { attempts: '1' }, 'attempts is "1"'],
])('%s leaves the run stuck until the code is fixed', async ([, ship, options, message]) => {
  const { dure, deploy, order, run, queue, effects } = await paidOrder(ship)
  await queue.work(() => {})
  await deploy(order(options))
  await dure.advance(2 * HOUR)
  expect(await run.state()).toMatchObject({ state: 'stuck', error: expect.stringContaining(message) })
  await deploy(order({}))
  await dure.advance(5 * MINUTE)
  expect([await run.result({ waitMs: 0 }), effects]).toEqual(['shipped', ['pay']])
})

test('a run is compensated although a step that it has begun has a misspelled option', async () => {
  const undone: string[] = []
  const { dure, deploy, order, run, effects } = await paidOrder((steps, _, options) =>
    steps.step('ship', () => fail(), {
      attempts: 9,
      backoffMs: HOUR,
      undo: () => undone.push('ship'),
      ...options,
    }),
  )
  await dure.advance(HOUR + MINUTE)
  await deploy(order({ retryFor: HOUR }))
  await run.cancel()
  await dure.advance(5 * MINUTE)
  expect([await stateOf(run), undone, effects]).toEqual(['undone', ['ship'], ['pay', 'refund']])
})

test('a fan-out that has added its jobs ends although its settings are now refused', async () => {
  const { dure, deploy, order, run, queue } = await paidOrder(jobs)
  await dure.advance(HOUR + MINUTE)
  await deploy(order({ attempts: '1' }))
  await queue.work(() => {})
  await dure.advance(5 * MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('shipped')
})

test('a misspelled option of a nested step is an error of the handler around it', async () => {
  const { dure, deploy } = await releases()
  const saga = await deploy((steps) =>
    steps.step('outer', () => steps.step('inner', () => {}, { retryFor: HOUR } as object).catch(String)),
  )
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toContain('did you mean "retryForMs"?')
})
