import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, fail, HOUR, MINUTE, range } from '../../support/virtual-dure.ts'
import { limitOf, releases, stateOf } from './releases.ts'

type Shape = (steps: Steps, api: () => Promise<unknown>) => unknown

test.for<[string, Shape]>([
  ['a long sleep is pending', (steps, api) => Promise.all([steps.sleep('day', DAY), api()])],
  ['a race has a deadline', (steps, api) => steps.race('r', { api, late: () => steps.sleep('late', HOUR) })],
  ['its branch loses', (steps, api) => steps.race('r', { api, late: () => steps.sleep('late', 200) })],
])('a semaphore around a step keeps its permits through an outage while %s', async ([, shape]) => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const limit = limitOf(2)
  let isDown = true
  const succeeded: string[] = []
  const saga = await deploy((steps) =>
    shape(steps, () =>
      limit(() => steps.step('api', () => (isDown ? fail('503') : succeeded.push(steps.id)))),
    ),
  )
  const runs = await Promise.all(range(6).map((id) => saga.start(0, { id: `${id}` })))
  await dure.advance(5_000)
  isDown = false
  await dure.advance(2 * DAY)
  expect(await Promise.all(runs.map(stateOf))).toEqual(Array(6).fill('done'))
  expect(new Set(succeeded).size).toBe(succeeded.length)
  let holders = 0
  for (const _ of range(2)) void limit(() => new Promise(() => holders++))
  expect(holders).toBe(2)
})

test('the replay for a compensation returns its permit', async () => {
  const { dure, deploy } = await releases()
  const limit = limitOf(1)
  const saga = await deploy(async (steps) => {
    await steps.step('pay', () => 1, { undo() {} })
    await steps.sleep('wait', HOUR)
    await limit(() => steps.step('api', () => fail('503'), { attempts: 100, undo() {} }))
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(HOUR + 1_000)
  await run.cancel()
  await dure.advance(MINUTE)
  let holders = 0
  void limit(async () => holders++)
  expect([await stateOf(run), holders]).toEqual(['undone', 1])
})

test('a losing branch is unwound when the run ends, not when it is suspended, and runs no step', async () => {
  const { dure, deploy } = await releases()
  const events: string[] = []
  const saga = await deploy(async (steps) => {
    const remind = async () => {
      try {
        await steps.sleep('reminder', DAY)
      } finally {
        events.push('finally')
        await dure.sleep(1_000)
        await steps.step('cleanup', () => events.push('cleanup'))
      }
    }
    // The promise of `remind` is never awaited, so its rejection must not be reported as unhandled.
    const loser = async () => {
      void remind()
      await steps.receive('never')
    }
    await steps.race('r', { loser, winner: () => steps.sleep('soon', 1_000) })
    await steps.sleep('wait', HOUR)
    events.push('returns')
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(2 * HOUR)
  expect([await stateOf(run), events]).toEqual(['done', ['returns', 'finally']])
})

test('a step that is called after a suspension rejects, is logged, and runs when the run resumes', async () => {
  const { dure, deploy, logged } = await releases()
  let [isSlow, calls] = [true, 0]
  const codes: unknown[] = []
  const saga = await deploy(async (steps) => {
    const day = steps.sleep('day', DAY)
    if (isSlow) await dure.sleep(1_000)
    await steps.step('api', () => calls++).catch((error) => codes.push(error.code))
    await day
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(HOUR)
  expect([await stateOf(run), codes, calls, logged('step-refused').length]).toEqual([
    'waiting',
    ['aborted'],
    0,
    1,
  ])
  isSlow = false
  await dure.advance(DAY)
  expect([await stateOf(run), calls]).toEqual(['done', 1])
})
